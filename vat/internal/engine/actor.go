package engine

import (
	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// NewActor returns the first reference to an object of the vat that e runs, whose methods h runs. h closes when nothing refers to the
// object any more.
func NewActor(e *Engine, h *actors.Host) *Ref { return newHosted(e, h, actor{h}) }

func newHosted(e *Engine, h *actors.Host, r runner) *Ref {
	o := &object{runner: r}
	o.first.object, o.first.e = o, e
	h.QueueIn(&o.first)
	ref := o.ref()
	ref.e.Store(e)
	return ref
}

// bindingOf returns the binding of an actor that NewActor or NewPool has made.
func bindingOf(h *actors.Host) *binding { return h.Queue().(*binding) }

// Pin keeps the actor of h alive without a reference, until it is stopped.
func Pin(h *actors.Host) { bindingOf(h).users.Add(1) }

// HostOf returns the actor of this process that r leads to, or nil.
func (r *Ref) HostOf() *actors.Host {
	if r == nil || r.err != nil {
		return nil
	}
	if o, isLocal := r.end().(*object); isLocal {
		if a, isActor := o.runner.(hosted); isActor {
			return a.host()
		}
	}
	return nil
}

// Interrupt cancels the contexts of the methods that run on an instance, or on any instance if on is nil.
func (b *binding) Interrupt(on *actors.Instance, cause error) {
	for _, m := range b.queue.running() {
		if x := m.instance.Load(); x != nil && (x == on || on == nil) {
			m.interrupt(cause)
		}
	}
}

// Abandon fails the calls whose methods still run on an instance, and lets the next call begin.
func (b *binding) Abandon(on *actors.Instance, err error) {
	for _, m := range b.queue.running() {
		if m.instance.Load() == on {
			m.failEarly(err)
			m.GoOn()
		}
	}
}

// actor is the runner of a supervised object.
type actor struct{ *actors.Host }

func (a actor) aside(b *binding, c *session.Call) func(*Incoming) error {
	switch c.Method.Interface {
	case vatnet.Watched_TypeID:
		return func(m *Incoming) error { return m.Park(a.Broken(), a.Err) }
	case vatnet.Serving_TypeID:
		return a.answerCheck
	}
	return b.describe(c)
}

// answerCheck answers a health check.
func (a actor) answerCheck(m *Incoming) error {
	if err := a.Err(); err != nil {
		return err
	}
	if state, _ := a.State(); state != "serving" {
		return exc.New(exc.Overloaded, "", a.Name()+" is "+state+": calls wait")
	}
	results, err := m.AllocResults(capnp.ObjectSize{PointerCount: 1})
	showsMethods := m.binding.e.Describe != nil
	if why := a.Busy(); err == nil && why != "" && showsMethods {
		err = vatnet.Serving_check_Results(results).SetBusy(why)
	}
	return err
}

// A hosted is a runner with an actor: an actor, or a *Pool.
type hosted interface {
	host() *actors.Host
	reserve(c *session.Call) error
}

func (a actor) host() *actors.Host { return a.Host }

// reserve takes a place in the mailbox for c.
func (a actor) reserve(c *session.Call) error {
	if isStreaming(c) {
		a.Stream()
		return nil
	}
	return a.Admit(c.Size)
}

func (a actor) admit(_ *binding, c *session.Call) bool {
	err := a.reserve(c)
	if err != nil {
		c.Fail(ExceptionOf(err))
	}
	return err == nil
}

func (a actor) run(m *Incoming) error { return a.Call(m, idsOf(m.call)) }

func (a actor) answered(c *session.Call) {
	if isStreaming(c) {
		a.Streamed()
	} else {
		a.Answered(c.Size)
	}
}

func (a actor) close(*Engine) { a.Close() }

func isStreaming(c *session.Call) bool { return c.Caller != nil && c.Caller.IsStreaming }

func (a actor) withNames(_ *Engine, m capnp.Method) capnp.Method {
	m, _ = a.Find(m)
	return m
}
