package engine

import (
	"runtime"
	"sync/atomic"

	"github.com/vatwork/vatwork/vat/internal/collector"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// This file passes references between objects of one vat without the loop.
//
// A reference has settled when it leads to an object of its vat for good, and its earlier calls are in that object's
// mailbox. Then a copy needs nothing but a pointer to the object, and a way to keep it alive.

// An anchor keeps an object alive for a reference and all its copies. It lets go when each of them was released, or when
// the garbage collector finds the rest unreachable. So there is one cleanup for all of them, and no finalizer for each.
type anchor struct {
	*hold
	shares atomic.Int64
}

// A hold is what an anchor has of its object. It is apart, so that the object can refer to it.
type hold struct {
	object  *object
	cleanup runtime.Cleanup
	isOver  atomic.Bool
}

// newAnchor returns an anchor with one share.
func newAnchor(o *object) *anchor {
	a := &anchor{hold: &hold{object: o}}
	a.shares.Store(1)
	o.box.Hold()
	a.cleanup = runtime.AddCleanup(a, (*hold).collected, a.hold)
	return a
}

// end reports whether this call has ended the wait for the garbage collector.
func (h *hold) end() bool {
	if h.isOver.Swap(true) {
		return false
	}
	h.cleanup.Stop()
	return true
}

// settled returns the object of vat e that r has settled on, or nil.
func (r *Ref) settled(e *Engine) *binding {
	b := r.local.Load() // first, because endTransit sets it while the call is still in transit
	if (b == nil || b.e != e) && r.own != nil && !r.own.isForeign() {
		r.e.CompareAndSwap(nil, e)
		if b = r.own.bindingFor(e); r.e.Load() == e {
			r.local.Store(b)
		}
	}
	if b == nil || b.e != e || r.inTransit.Load() != 0 || r.isReleased() {
		return nil
	}
	return b
}

// isSettled reports whether all references of t have settled in the vat of e.
func (t *Table) isSettled(e *Engine) bool {
	for _, r := range t.Refs {
		if r.settled(e) == nil {
			return false
		}
	}
	return true
}

// share replaces the references of t, which have settled, with copies for the receiver.
func (t *Table) share(e *Engine) {
	for i, r := range t.Refs {
		t.Refs[i] = r.shareWith(new(Ref), e)
	}
}

// shareWith makes x a copy of r, which has settled or is an object's own, for the vat of e. It returns x.
func (r *Ref) shareWith(x *Ref, e *Engine) *Ref {
	b := r.local.Load()
	if b == nil || b.e != e {
		b = r.own.bindingFor(e)
	}
	x.e.Store(e)
	x.local.Store(b)
	if a := r.takeShare(b.object); a != nil {
		x.anchor.Store(a)
	} else { // Another goroutine has just released r.
		x.state.Or(isReleased)
	}
	return x
}

// takeShare returns the anchor of r with one more share, or nil if r was released.
func (r *Ref) takeShare(o *object) *anchor {
	for !r.isReleased() {
		a := r.anchor.Load()
		if a == nil {
			r.giveAnchor(o)
			continue
		}
		if n := a.shares.Load(); n > 0 && a.shares.CompareAndSwap(n, n+1) {
			return a
		}
	}
	return nil
}

// giveAnchor gives r an anchor, with a share for r itself.
func (r *Ref) giveAnchor(o *object) {
	a := newAnchor(o)
	if !r.anchor.CompareAndSwap(nil, a) {
		a.release()
	} else if r.isReleased() { // Release may have missed the anchor.
		r.anchor.Swap(nil).release()
	}
}

// release ends a share, and reports whether others still keep the object alive. a may be nil.
func (a *anchor) release() (hasCopies bool) {
	if a == nil {
		return false
	}
	if a.shares.Add(-1) > 0 {
		return !a.isOver.Load()
	}
	if a.end() {
		a.object.box.Release()
	}
	return false
}

// notePassed is called when r is put into a message, or converted. A factory usually drops the reference that it returns.
func (r *Ref) notePassed() {
	if r.state.Load()&(isFirst|wasPassed) == isFirst {
		r.state.Or(wasPassed)
		r.own.collectSoon()
	}
}

// collectSoon schedules a garbage collection if the program can notice the end of o, which dropped references may delay. That
// happens at most twice for an object. Otherwise local references cost only memory, so Go's own pace suits them.
func (o *object) collectSoon() {
	if s, isPlain := o.runner.(*Server); !isPlain || s.shutdown() != nil {
		collector.Suspect()
	}
}

// collected ends the hold of an anchor that has become unreachable. It runs outside of the synctest bubble that the vat may be in.
func (h *hold) collected() {
	if h.isOver.Swap(true) {
		return
	}
	o := h.object
	e := o.engine()
	e.Drop(turns.Func(func() {
		o.noteCollected(e)
		e.AfterReleasing(o.box.Release)
	}))
}

// noteCollected records that the garbage collector has dropped a reference to o, in a turn. If something else in the vat still
// refers to o, such as a peer, its end is not the collector's doing.
func (o *object) noteCollected(e *Engine) {
	in := o.bindingFor(e).in
	o.wasCollected.Store(in == nil || !in.IsUsed())
}

// newSettledRef is like NewRef, in a turn. The reference settles if d is an object of this vat.
func newSettledRef(e *Engine, d graph.Destination) *Ref {
	r := &Ref{to: d}
	r.e.Store(e)
	r.local.Store(settledOn(d))
	r.enterLoop()
	r.findRoute() // Earlier calls of whoever passed the reference may still be on their way to the mailbox.
	return r
}

// settledOn returns the object that d leads to for good, with nothing in between that holds or checks calls, or nil.
func settledOn(d graph.Destination) *binding {
	if b := bindingAt(fixedEnd(d)); b != nil && !b.isForeign() {
		return b
	}
	return nil
}

// fixedEnd returns where d leads for good, or nil if a promise on the way may still change.
func fixedEnd(d graph.Destination) graph.Destination {
	for {
		r, isReference := d.(*graph.Reference)
		if !isReference {
			return d
		}
		if r.State() != graph.Fixed {
			return nil
		}
		d = r.Via()
	}
}
