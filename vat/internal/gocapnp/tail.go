package gocapnp

import (
	"context"
	"errors"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// Tail prepares a call on to that ends a method: it returns the context for the call, and another client to make the call on, which the
// caller must release. ctx and results are those of the method. If the method was not called through a vat, isTail is false.
func Tail(ctx context.Context, results capnp.Struct, to capnp.Client) (tail context.Context, c capnp.Client, isTail bool, err error) {
	m := engine.IncomingOf(ctx)
	if m == nil || !m.HasResults(results) {
		return ctx, c, false, nil
	}
	e, _ := m.Serving()
	a := e.Clients.(*Adapter)
	if err := a.awaitForeign(ctx, to); err != nil {
		return ctx, c, true, err
	}
	a.Loop.Run(func() { c = a.Client(a.Target(to)) })
	return engine.Tail(ctx), c, true, nil
}

var errPipelineTwice = errors.New("SetPipeline was called twice for one call")

// SetPipeline implements vat.SetPipeline.
func SetPipeline(ctx context.Context, results capnp.Struct) error {
	m := engine.IncomingOf(ctx)
	switch {
	case m == nil || !m.HasResults(results) || m.HasTailCalled():
		return nil
	case !m.BeginEarly():
		return errPipelineTwice
	case !m.NeedsPipeline():
		return nil
	}
	if err := capability.PassGate(ctx); err != nil {
		return err
	}
	// The method may still write to its results, so the core gets a copy.
	early, s, err := wire.NewContent(results.Size())
	if err == nil {
		err = s.CopyFrom(results)
	}
	if err != nil {
		return err
	}
	e, _ := m.Serving()
	m.InLoop(func(r *session.Response) { r.SetPipeline(early, e.Clients.Targets(early.Message())) })
	return nil
}

// awaitForeign waits while c is a promise that go-capnp keeps without a vat. A tail call must not wait in the vat for such a promise:
// as soon as go-capnp has resolved the promise, later calls go there at once, and would overtake the tail call.
func (a *Adapter) awaitForeign(ctx context.Context, c capnp.Client) error {
	for {
		s := c.Snapshot()
		if !a.isForeign(s) {
			s.Release()
			return nil
		}
		err := s.Resolve1(ctx)
		s.Release()
		if err != nil {
			return err
		}
	}
}
