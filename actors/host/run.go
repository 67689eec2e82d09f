package host

import (
	"context"
	"errors"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/core/capability"
)

// A Beginner is a context that is notified when the method of its call begins. If the call was already canceled, the
// context becomes done then. on is the instance that has the method, or nil.
type Beginner interface{ Begins(on *Instance) }

// Call runs a method on the current instance, once there is one.
func (h *Host) Call(ctx context.Context, id capnp.Method) error {
	x, err := h.acquire(ctx)
	if err != nil {
		return err
	}
	defer x.release()
	m := x.methods.find(id.InterfaceID, id.MethodID)
	if m == nil {
		return h.unimplemented(id)
	}
	if b, ok := ctx.(Beginner); ok {
		b.Begins(x)
	}
	err = h.guard(ctx, x, m)
	if err != nil && x.Err() != nil && errors.Is(err, context.Canceled) {
		return x.Err() // The caller should learn why the method was canceled.
	}
	return err
}

func (h *Host) unimplemented(id capnp.Method) error {
	return &exc.Exception{Type: exc.Unimplemented, Cause: errcode.Errorf("%s has no method %s", h.privateName(), id.String())}
}

// InTurn runs f like a call: after the calls that were accepted before, and not at the same time as a method, unless
// the method has called Go. It does not wait for f. It returns false if the actor has stopped. A panic in f counts as
// a panic in a method. Unlike the callbacks of a Scope, f survives a restart.
func (h *Host) InTurn(f func()) bool {
	if h.Err() != nil {
		return false
	}
	h.queueCallback(&doMethod, nil, func(context.Context) { f() })
	return true
}

// post is like Host.InTurn, but f runs only while the scope lasts.
func (s *Scope) post(m *capnp.Method, f func(context.Context)) bool {
	if s.endCause() != nil {
		return false
	}
	s.Host().queueCallback(m, s, f)
	return true
}

// invoke runs a callback of the program, in the actor's turn.
func (s *Scope) invoke(ctx context.Context, f func(context.Context)) {
	if around := s.around.Load(); around != nil {
		(*around)(ctx, f)
	} else {
		f(ctx)
	}
}

// queueCallback adds f to the mailbox. If s is not nil, f is dropped when s ends.
func (h *Host) queueCallback(id *capnp.Method, s *Scope, f func(context.Context)) {
	run := func(ctx context.Context) {
		if s != nil && s.endCause() != nil {
			return
		}
		x, err := h.acquire(context.Background())
		if err != nil {
			return
		}
		defer x.release()
		if s != nil && (s.instance != x || s.endCause() != nil) {
			return
		}
		if b, ok := ctx.(Beginner); ok {
			b.Begins(x)
		}
		m := method{id, callbackHandler(f)}
		_ = h.guard(ctx, x, &m) // A callback has no caller.
	}
	switch q := h.Queue().(type) {
	case vatQueue:
		q.DoAs(id, id == &doMethod, run)
	default:
		h.Stream()
		q.Do(func() {
			defer h.Streamed()
			run(context.Background())
		})
	}
}

// A callbackHandler runs a callback in place of a method.
type callbackHandler func(context.Context)

func (f callbackHandler) Serve(ctx context.Context, _ capability.Incoming) error {
	f(ctx)
	return nil
}

// An invoker is the context of a call in a vat. Invoke runs a method for it, and for similar one-way messages that follow, and
// counts them in the vat's metrics.
type invoker interface {
	Invoke(id capnp.Method, handler capability.Handler) error
}

// guard runs a method. If the method panics or exits its goroutine, the caller gets an exception, the log gets the
// stack, and the actor fails.
func (h *Host) guard(ctx context.Context, x *Instance, m *method) (err error) {
	hasReturned := false
	defer func() {
		if hasReturned {
			return
		}
		id := *m.id
		var reason any
		if reason, err = Recovered(h.supervisor.logger, recover(), "method", "object", h.Name(), "method", id.String()); err != nil {
			return
		}
		err = h.panicError(reason)
		h.tellPanic(id, reason)
		h.fail(x, reason)
	}()
	if call, ok := ctx.(invoker); ok {
		err = call.Invoke(*m.id, m.handler)
	} else {
		err = m.handler.Serve(ctx, nil)
	}
	hasReturned = true
	return err
}
