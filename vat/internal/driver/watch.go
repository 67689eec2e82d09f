package driver

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A Waiter is a call of local code. It is given up when the context of its caller ends.
type Waiter interface {
	// Watched returns a field of the call, which belongs to the driver.
	Watched() *Watched
	// GiveUp ends the call, in a turn.
	GiveUp()
	// Ask calls Inquire, in a turn.
	Ask()
}

// Watched is what the driver keeps with a call. The zero value is ready for use.
type Watched struct {
	by    *watch // nil if the context never ends, and after the end of the call
	index int    // in the calls of by
}

// watches give calls up when the contexts of their callers end. Watching a context costs more than
// the rest of a call, and many calls have the same context. So calls whose contexts have the same
// Done channel share a watch.
type watches struct {
	mu   sync.Mutex                 // guards what follows
	all  map[<-chan struct{}]*watch // by the Done channel of their contexts
	idle *watch                     // the watch without calls, or nil
}

// A watch lives as long as it has calls. The last watch in use stays, for a caller that makes one
// call after another.
type watch struct {
	e      *Driver
	ctx    context.Context // of the first call
	calls  []Waiter        // guarded by watches.mu
	isOver atomic.Bool     // the context is not watched any more

	// These fields decide when to ask the hosts why the calls take so long. They are guarded by watches.mu.
	seen     int64 // when a tick first saw w, in Unix nanoseconds
	hasAsked bool

	mu   sync.Mutex // guards what follows
	stop func() bool
}

// Watch gives c up when ctx ends. done is ctx.Done(). It returns a task that starts the watch, or nil.
func (e *Driver) Watch(ctx context.Context, done <-chan struct{}, c Waiter) turns.Task {
	if done == nil {
		return nil
	}
	ws := &e.watches
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w, isKnown := ws.all[done]
	switch {
	case isKnown:
	case isClosed(done):
		// Contexts that end before their first Done all return the same channel. The watch of an earlier one would give c up
		// too soon: before the events that were added while ctx was live, such as a tail call on the results of c.
		w = &watch{e: e, ctx: ctx}
	default:
		w = &watch{e: e, ctx: ctx}
		ws.all[done] = w
		if deadline, ok := ctx.Deadline(); ok {
			e.Tick(deadline)
		}
	}
	if ws.idle == w {
		ws.idle = nil
	}
	at := c.Watched()
	at.by, at.index = w, len(w.calls)
	w.calls = append(w.calls, c)
	if isKnown {
		return nil
	}
	return w
}

// Waiters returns the calls whose contexts are watched, in a turn.
func (e *Driver) Waiters() (all []Waiter) {
	e.watches.mu.Lock()
	defer e.watches.mu.Unlock()
	for _, w := range e.watches.all {
		all = append(all, w.calls...)
	}
	return all
}

func isClosed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// Unwatch removes a call that has ended from its watch. It returns a task that ends the watch of another
// context, or nil.
func (e *Driver) Unwatch(c Waiter) turns.Task {
	ws, at := &e.watches, c.Watched()
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := at.by
	if w == nil {
		return nil
	}
	last := len(w.calls) - 1
	w.calls[at.index] = w.calls[last]
	w.calls[at.index].Watched().index = at.index
	w.calls[last] = nil
	w.calls = w.calls[:last]
	at.by = nil
	if last > 0 || ws.all[w.ctx.Done()] != w {
		return nil
	}
	ended := ws.endIdleLocked()
	ws.idle = w
	return ended
}

// endIdleLocked returns a task that ends the watch without calls, or nil. The caller must hold mu.
func (ws *watches) endIdleLocked() turns.Task {
	w := ws.idle
	if w == nil {
		return nil
	}
	ws.idle = nil
	delete(ws.all, w.ctx.Done())
	w.isOver.Store(true)
	return w
}

// end ends the watch without calls.
func (ws *watches) end() {
	ws.mu.Lock()
	t := ws.endIdleLocked()
	ws.mu.Unlock()
	if t != nil {
		t.Do()
	}
}

// Do implements turns.Task. It starts or stops watching the context.
func (w *watch) Do() {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case !w.isOver.Load():
		giveUp := &turns.Attempt{Try: w.giveUp, GiveUp: func(error) { w.giveUp() }} // continues with the other calls if one panics
		w.stop = context.AfterFunc(w.ctx, func() { w.e.Loop.Do(giveUp) })
	case w.stop != nil: // otherwise the watch has not started
		w.stop()
	}
}

// giveUp ends the calls of w, whose context has ended, in a turn.
func (w *watch) giveUp() {
	for c := w.next(); c != nil; c = w.next() {
		w.e.After(w.e.Unwatch(c))
		c.GiveUp()
	}
}

// next returns one of the calls of w, or nil. New calls get another watch.
func (w *watch) next() Waiter {
	ws := &w.e.watches
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if done := w.ctx.Done(); ws.all[done] == w {
		delete(ws.all, done)
	}
	if ws.idle == w {
		ws.idle = nil
	}
	if len(w.calls) == 0 {
		return nil
	}
	return w.calls[0]
}
