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
func NewActor(e *Engine, h *actors.Host) *Ref {
	o := &object{runner: actor{h}}
	o.first.object, o.first.e = o, e
	h.QueueIn(&o.first)
	r := o.ref()
	r.e.Store(e)
	return r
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

func (a actor) admit(_ *binding, c *session.Call) bool {
	if isStreaming(c) {
		a.Stream()
		return true
	}
	err := a.Admit(c.Size)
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

func isStreaming(c *session.Call) bool { return c.Caller != nil && c.Caller.IsStreaming }

func (a actor) withNames(_ *Engine, m capnp.Method) capnp.Method {
	m, _ = a.Find(m)
	return m
}
