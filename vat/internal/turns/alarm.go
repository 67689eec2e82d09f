package turns

import (
	"sync"
	"sync/atomic"
	"time"
)

// An Alarm is a timer that is cheap enough to set for every message. Resetting a time.Timer can wake a thread, so an Alarm that is already
// set keeps its time.
type Alarm struct {
	delay time.Duration
	ring  func()
	isSet atomic.Bool

	mu    sync.Mutex
	timer *time.Timer // nil until the first Set
}

// NewAlarm returns an alarm that isn't set.
func NewAlarm(delay time.Duration, ring func()) *Alarm { return &Alarm{delay: delay, ring: ring} }

// Set makes sure that a call of ring begins within the delay, on another goroutine. Calls of ring may overlap.
func (a *Alarm) Set() {
	if a.isSet.Load() || a.isSet.Swap(true) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.timer == nil {
		a.timer = time.AfterFunc(a.delay, a.fire)
	} else {
		a.timer.Reset(a.delay)
	}
}

func (a *Alarm) fire() {
	a.isSet.Store(false) // first, so that a Set during ring isn't lost
	a.ring()
}
