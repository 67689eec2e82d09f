package engine

import (
	"context"
	"slices"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/base/goroutine"
	"github.com/vatwork/vatwork/internal/core/mailbox"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// Code that waits for a stop, as by calling Close, is excused: the stop can't wait for it in turn.

// IsExcused implements session.Drainer.
func (e *Engine) IsExcused(r *session.Response) bool {
	c := r.Place().Call // placeOf has none for a batch.
	return placeOf(r).at.lifetimeNow() == excused || c != nil && e.LeadsToPage(c.Object)
}

// IsInMethod reports whether the calling goroutine is running a method or a callback, of any vat.
func IsInMethod() bool { return runningOn.Of(goroutine.Current()) != nil }

// ExcuseCaller implements kernel.Stop.ExcuseCaller. It also excuses the local methods that wait for the calling one.
func (e *Engine) ExcuseCaller(s *host.Supervisor) {
	m := runningOn.Of(goroutine.Current())
	if m == nil || m.e != e && !slices.Contains(e.Mailboxes(s), &m.binding.box) {
		return
	}
	m = callOf(m.entry.Work) // That ties a Message.
	for m != nil {
		m.Excuse()
		m = m.blockedCaller()
	}
}

// Excuse keeps a stop from waiting for m, which may be nil. The method gives up its turn.
func (m *Incoming) Excuse() {
	if m != nil && m.binding != nil {
		m.lifetime.Store(excused)
		m.GoOn()
	}
}

// blockedCaller returns the local method that waits for the results of m, or nil.
func (m *Incoming) blockedCaller() *Incoming {
	d := m.direct()
	if d == nil || d.caller == nil {
		return nil
	}
	d.mu.Lock() // The caller reuses its Call as soon as it is answered.
	defer d.mu.Unlock()
	if d.state.Load() == answered || d.updateLocked() != live || d.caller.mode != blocking {
		return nil
	}
	return IncomingOf(d.caller.ctx)
}

var hookMethod = capnp.Method{InterfaceName: "vatwork.Node", MethodName: "BeforeStop"}

// GoExcusable implements kernel.Stop.Go. f has a mailbox of its own, whose next turn comes when f returns or is excused.
func (e *Engine) GoExcusable(f, done func()) {
	b := newObject(new(Server), mailbox.Default).bindingFor(e)
	b.box.Watch() // Nobody looks, so a slow f isn't logged as a blocked object.
	b.DoAs(&hookMethod, false, func(context.Context) { f() })
	b.Do(done)
}

// AwaitsStop reports whether a method of the actor is excused, so that the actor can't wait for it when it stops.
func (b *binding) AwaitsStop() bool {
	return b.e.IsDraining() && slices.ContainsFunc(b.running(), func(m *Incoming) bool { return m.lifetimeNow() == excused })
}
