package calls

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/host"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// An Actor is a supervised object, as its vat knows it.
type Actor interface {
	// Host runs the methods.
	Host() *host.Host
	// Aside returns a function that answers the calls of an interface in place of the methods, or nil. Aside must not block, but the
	// function may.
	Aside(interfaceID uint64) func(*Incoming) error
}

// NewActor returns the first reference to a, an object of the vat that e runs. The Host of a closes when nothing refers to a any more.
func NewActor(e *engine.Engine, a Actor) *Ref {
	o := &object{runner: actor{a}}
	o.first.object, o.first.e = o, e
	a.Host().QueueIn(&o.first)
	r := o.ref()
	r.e.Store(e)
	return r
}

// actor is the runner of an Actor.
type actor struct{ Actor }

func (a actor) aside(b *binding, c *session.Call) func(*Incoming) error {
	if answer := b.describe(c); answer != nil {
		return answer
	}
	return a.Aside(c.Method.Interface)
}

func (a actor) admit(_ *binding, c *session.Call) bool {
	if isStreaming(c) {
		a.Host().Stream()
		return true
	}
	err := a.Host().Admit(c.Size)
	if err != nil {
		c.Fail(engine.ExceptionOf(err))
	}
	return err == nil
}

func (a actor) run(m *Incoming) error { return a.Host().Call(m, idsOf(m.call)) }

func (a actor) answered(c *session.Call) {
	if isStreaming(c) {
		a.Host().Streamed()
	} else {
		a.Host().Answered(c.Size)
	}
}

func isStreaming(c *session.Call) bool { return c.Caller != nil && c.Caller.IsStreaming }

func (a actor) close() { a.Host().Close() }

func (a actor) name() string { return a.Host().Name() }

func (a actor) withNames(_ *engine.Engine, m capnp.Method) capnp.Method {
	m, _ = a.Host().Find(m)
	return m
}

func (a actor) interfaces() []uint64 { return a.Host().Interfaces() }
