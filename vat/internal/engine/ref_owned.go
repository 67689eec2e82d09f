package engine

import (
	"runtime"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/core/mailbox"
	"github.com/vatwork/vatwork/vat/internal/collector"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// This file has the references that the runtime keeps for itself. Each has one owner, who must release it: see NewOwnedRef.

// Engine returns the vat that calls on r go through, or nil if r has none yet, or is null.
func (r *Ref) Engine() *Engine {
	if r == nil {
		return nil
	}
	return r.e.Load()
}

// Keep returns a new reference through e to the object of r, or nil if r is null or has resolved to null. It waits for a turn.
// The caller must release the result.
func (r *Ref) Keep(e *Engine) (kept *Ref) {
	r.noteUse()
	if r == nil || r.err != nil {
		return r
	}
	t := Table{Refs: []*Ref{r}}
	t.bind(e)
	e.Loop.Run(func() {
		if d := passAll(e, t.Refs)[0]; graph.End(d) != session.Null {
			kept = NewOwnedRef(e, d)
		} else {
			d.Release()
		}
	})
	return kept
}

// Copy is like Keep, within the vat of r. It doesn't wait, so the caller may hold locks that turns take. Only later events may use the result.
func (r *Ref) Copy() *Ref {
	if r == nil || r.err != nil {
		return r
	}
	e := r.e.Load()
	if r.isReleased() {
		return Broken(errReleased)
	}
	if r.own != nil && r.inTransit.Load() == 0 {
		return r.own.ref()
	}
	x := NewOwnedRef(e, nil)
	x.client = r.client.copy()
	r.enterLoop()
	e.Loop.Later(turns.Func(func() { x.Lead(r.DestinationFor(e)) }))
	return x
}

// ReleaseWhenPassed makes the first message or offer that passes r release it.
func (r *Ref) ReleaseWhenPassed() {
	if r != nil {
		r.state.Or(isOfMessage)
	}
}

// entrust makes the garbage collector release r if it is from NewOwnedRef. Its owner is handing it to the program. r may be null.
func (r *Ref) entrust() {
	if r == nil || r.state.Load()&(isInLoop|isTracked|isReleased) != isInLoop {
		return
	}
	r.state.Or(isTracked | isCounted)
	runtime.SetFinalizer(r, (*Ref).finalize)
	collector.Hold()
}

// A Weak refers to an object without keeping it alive. The zero Weak refers to none.
type Weak struct{ object *object }

// NewShared returns the first reference to a new plain object of the runtime, and a way to get more. value has the methods. onUnused
// runs on a new goroutine when the last reference is gone, and may be nil. A stop doesn't wait for it.
func NewShared(methods []capability.Method, value any, onUnused func()) (*Ref, Weak) {
	s := &Server{Methods: methods, Value: value}
	if onUnused != nil {
		s.Release = func() { go onUnused() }
	}
	o := newObject(s, mailbox.Default)
	return o.ref(), Weak{o}
}

// Ref returns a new reference to the object, or nil if it has ended. It doesn't block. The caller must release the result.
func (w Weak) Ref() *Ref {
	if w.object == nil {
		return nil
	}
	if r := w.object.ref(); r.err == nil {
		return r
	}
	return nil
}
