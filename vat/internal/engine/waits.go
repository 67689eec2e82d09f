package engine

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file records what methods wait for. Deadlock detection and Active.WaitsFor read the records, and awaited.go
// finds the calls behind them.

const maxAwaited = 1024 // waits per method that deadlock detection follows; beyond: later ones are ignored

// A wait is the record of code that waits with a method's context.
type wait struct {
	method *Incoming
	ctx    context.Context
	on     awaited
	job    *poolJob // that counts the wait; may be nil

	// isOfActor says that ctx is that of the method's actor. The record counts only if some method's goroutine waits. That
	// may still be another method, so no call fails because of it.
	isOfActor bool

	// The method's mutex guards these:
	next       *wait
	goroutine  goroutine
	inspected  chan struct{} // made by inspect, and closed once goroutine is known
	inCycleAt  time.Time     // when a probe last found a cycle through the wait
	isFollowed bool          // Others may refer to the record, and to what it waits for.
	isOver     bool
}

var spareWaits = sync.Pool{New: func() any { return new(wait) }}

// waitFor is where methods wait: it calls block, and records meanwhile that the method of ctx, if any, waits for on. It
// reports whether anybody has read the record, and so may still refer to on.
//
// Finding out which goroutine waits takes longer than a whole local call. So the wait for a *Call does it only when a probe
// asks: see wait.inspect. Then block returns early, and is called again.
func waitFor(ctx context.Context, on awaited, block func()) (isFollowed bool) {
	m, isOfActor := waiterOf(ctx)
	g := unknownGoroutine
	if _, isCall := on.(*Call); m != nil && !isCall {
		g = currentGoroutine()
	}
	w := m.beginWait(ctx, on, g, isOfActor)
	for {
		block()
		if isOver, isFollowed := w.end(); isOver {
			return isFollowed
		}
	}
}

// waiterOf returns the method that waits when code waits with ctx, or nil. isOfActor says that it is from holderOf.
func waiterOf(ctx context.Context) (m *Incoming, isOfActor bool) {
	if m = IncomingOf(ctx); m == nil {
		m = spawnerOf(ctx)
	}
	if m != nil {
		return m, false
	}
	return holderOf(ctx), true
}

// holderOf returns the method or callback that has the turn of the actor that ctx belongs to, or nil. A function of Actor.Do
// has no other context than that of its actor.
func holderOf(ctx context.Context) *Incoming {
	if b := actorOf(ctx); b != nil {
		return b.holder()
	}
	return nil
}

// beginWait adds a record to m, which may be nil. It may return nil. isOfActor says that m is from holderOf.
func (m *Incoming) beginWait(ctx context.Context, on awaited, g goroutine, isOfActor bool) *wait {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waitCount == maxAwaited {
		return nil
	}
	w := spareWaits.Get().(*wait)
	w.method, w.ctx, w.on, w.goroutine, w.job = m, ctx, on, g, m.beginJobWait(on)
	w.isOfActor = isOfActor
	w.next, m.waits = m.waits, w
	m.waitCount++
	return w
}

// end removes w, which may be nil, unless inspect has woken the goroutine.
func (w *wait) end() (isOver, isFollowed bool) {
	if w == nil {
		return true, false
	}
	m := w.method
	m.mu.Lock()
	defer m.mu.Unlock()
	if w.inspected != nil && w.goroutine == unknownGoroutine {
		w.goroutine = currentGoroutine()
		close(w.inspected)
		return false, true
	}
	at := &m.waits
	for *at != w {
		at = &(*at).next
	}
	*at, w.next, w.isOver = w.next, nil, true
	m.waitCount--
	w.job.endWait()
	if isFollowed = w.isFollowed; !isFollowed {
		*w = wait{}
		spareWaits.Put(w)
	}
	return true, isFollowed
}

// beginRawWait records a call of capnpc-go's code. Such code waits inside go-capnp, if at all, so the record lasts as
// long as the call.
func (c *Call) beginRawWait() {
	if d := c.deputy(); d != nil && d.parcel != nil {
		d.parcel.sentAs.Store(c)
	}
	if !isStreaming(&c.local.Call) && !IsTail(c.ctx) {
		m, isOfActor := waiterOf(c.ctx)
		c.wait = m.beginWait(c.ctx, c, otherGoroutine, isOfActor)
	}
}

// isWaiting reports whether m has a wait.
func (m *Incoming) isWaiting() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.waits != nil
}

// currentWaits returns the waits of m, oldest first. It may block briefly.
func (m *Incoming) currentWaits() []*wait {
	return slices.DeleteFunc(m.records(), func(w *wait) bool { return w.isOfActor && !w.isBlocking() })
}

func (m *Incoming) records() (all []*wait) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for w := m.waits; w != nil; w = w.next {
		w.isFollowed = true
		all = append(all, w)
	}
	slices.Reverse(all)
	return all
}

// isActive reports whether w goes on.
func (w *wait) isActive() bool {
	if w.ctx.Err() != nil {
		return false
	}
	w.method.mu.Lock()
	defer w.method.mu.Unlock()
	return !w.isOver
}

// isBlocking reports whether the method can't proceed during w. It may block briefly.
func (w *wait) isBlocking() bool {
	if c, isCall := w.on.(*Call); isCall && c.raw != nil {
		d := c.deputy()
		return d != nil && d.sender.blocksMethod(d.outer)
	}
	g, inspected := w.inspect()
	if inspected != nil {
		<-inspected
		g, _ = w.inspect()
	}
	return g.blocksMethod(w.ctx)
}

// inspect returns the goroutine that waits. If that isn't known yet, it wakes the goroutine with an extra value in
// Call.done, and returns a channel to wait for. It doesn't matter which of the two values the goroutine gets first.
func (w *wait) inspect() (goroutine, <-chan struct{}) {
	w.method.mu.Lock()
	defer w.method.mu.Unlock()
	if w.isOver || w.goroutine != unknownGoroutine {
		return w.goroutine, nil
	}
	if w.inspected == nil {
		c := w.on.(*Call)
		w.inspected = make(chan struct{})
		if c.done <- struct{}{}; c.reader != nil {
			c.reader.Wake(c.done)
		}
	}
	return unknownGoroutine, w.inspected
}

// A goroutine is a kind of goroutine. All that a method starts share its context, so only the stack tells them apart.
type goroutine int32

const (
	unknownGoroutine goroutine = iota
	methodGoroutine            // runs a method
	startGoroutine             // runs the function of Start
	otherGoroutine
)

func currentGoroutine() goroutine {
	var memory [64]uintptr
	stack := memory[:]
	n := runtime.Callers(2, stack)
	for ; n == len(stack); n = runtime.Callers(2, stack) {
		stack = make([]uintptr, 4*n)
	}
	for _, pc := range slices.Backward(stack[:n]) {
		switch name := runtime.FuncForPC(pc - 1).Name(); {
		case strings.HasSuffix(name, "/engine.(*Incoming).run"):
			return methodGoroutine
		case strings.HasSuffix(name, "/engine.(*task).run"):
			return startGoroutine
		}
	}
	return otherGoroutine
}

// blocksMethod reports whether the method of ctx is blocked while g waits with ctx. It may block briefly.
func (g goroutine) blocksMethod(ctx context.Context) bool {
	if t, _ := ctx.Value(taskKey{}).(*task); t != nil {
		return g == startGoroutine && t.inspect().blocksMethod(t.outer)
	}
	return g == methodGoroutine
}
