package engine

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/core/capability/meter"
	"github.com/vatwork/vatwork/vat/internal/callctx"
)

// A call of a private actor has a Go function in place of parameters. It takes the same path as any local call, but no
// interceptor, hook or meter sees it, and it never needs the loop.

// A function is what such a call brings. The zero value belongs to all other calls.
type function struct {
	run   any // only package vat knows its type
	trace meter.Trace
}

// NewPrivateRef returns the target for all functions of an actor which is kept alive by other means. It needs no release.
func NewPrivateRef(h *host.Host) *Ref {
	b := bindingOf(h)
	r := NewOwnedRef(b.e, nil)
	r.local.Store(b)
	return r
}

// BeginFunction is like Begin, for a call that brings f to the actor of a NewPrivateRef.
func BeginFunction(ctx context.Context, to *Ref, m *capnp.Method, f any, isOneWay bool) *Call {
	spare := &spareCalls
	if isOneWay {
		spare = spareMessagesFor(capnp.ObjectSize{})
	}
	c := begin(spare, ctx, callctx.OptionsOf(ctx), to, m, capnp.ObjectSize{}, 0)
	c.function.run = f
	if ctx != nil {
		c.function.trace = meter.TraceOf(ctx)
	}
	return c
}

// FunctionOf returns the function of the call whose method got ctx, or nil, and the context for it, which continues the
// caller's trace. The method must not have returned.
func FunctionOf(ctx context.Context) (any, context.Context) {
	var f function
	if x, isMessage := ctx.(*Message); isMessage {
		f = x.use.frame.note.function
	} else if m := IncomingOf(ctx); m != nil {
		f = m.function()
	}
	return f.run, f.trace.AddTo(ctx)
}

// function returns the function of m, whose method has not returned.
func (m *Incoming) function() function {
	switch d := m.direct(); {
	case d == nil:
	case d.message != nil:
		return d.message.use.frame.note.function
	case d.caller != nil:
		return d.caller.function
	}
	return function{}
}

func (c *Call) hasFunction() bool { return c.function.run != nil }
