package turns

import (
	"slices"
	"sync"
	"sync/atomic"
)

// A Delay calls a function once it has been set for a whole tick of its loop, which takes one to two milliseconds. It is for
// timeouts that are nearly always canceled. Unlike a timer, it then wakes no thread, because an active loop ticks anyway.
type Delay struct {
	loop   *Loop
	expire func()
	state  atomic.Int32 // a delayState
}

type delayState = int32

const (
	unlisted delayState = iota // In all other states, the loop lists the delay, and keeps ticking.
	canceled
	fresh    // set since the latest tick
	expiring // set before the latest tick
)

// NewDelay returns a delay that isn't set. expire must not block.
func (l *Loop) NewDelay(expire func()) *Delay { return &Delay{loop: l, expire: expire} }

// Set starts d, unless it is set already.
func (d *Delay) Set() {
	if d.state.CompareAndSwap(canceled, fresh) || !d.state.CompareAndSwap(unlisted, fresh) {
		return
	}
	d.loop.delays.add(d)
	d.loop.alarm.Set()
}

// Cancel undoes Set. A call of expire may have begun already.
func (d *Delay) Cancel() {
	if d.state.Load() >= fresh && !d.state.CompareAndSwap(fresh, canceled) {
		d.state.CompareAndSwap(expiring, canceled)
	}
}

// delays lists the delays of a loop that have been set recently.
type delays struct {
	mu  sync.Mutex
	all []*Delay
}

func (ds *delays) add(d *Delay) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.all = append(ds.all, d)
}

func (ds *delays) hasAny() bool {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	return len(ds.all) > 0
}

// advance ages all delays by a tick, and returns those that have expired.
func (ds *delays) advance() (expired []*Delay, needsTick bool) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.all = slices.DeleteFunc(ds.all, func(d *Delay) bool {
		if d.state.CompareAndSwap(expiring, unlisted) {
			expired = append(expired, d)
			return true
		}
		return !d.state.CompareAndSwap(fresh, expiring) && d.state.CompareAndSwap(canceled, unlisted)
	})
	return expired, len(ds.all) > 0
}
