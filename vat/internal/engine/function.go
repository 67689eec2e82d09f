package engine

//lint:file-ignore SA1019 These names are deprecated only for other modules.

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/vat/internal/callctx"
)

// A call of a private actor has a Go function in place of parameters. It takes the same path as any local call, but no
// interceptor or hook sees it, and it never needs the loop.

// BeginFunction is like Begin, for a call that brings f to an actor which is kept alive by other means.
func BeginFunction(ctx context.Context, h *actors.Host, m *capnp.Method, f any, isOneWay bool) *Call {
	b, to := bindingOf(h), new(Ref)
	to.e.Store(b.e)
	to.local.Store(b)
	if ctx != nil {
		ctx = callctx.WithOptions(ctx, func(o *callctx.Options) { o.Function, o.IsOneWay = f, isOneWay })
	}
	return Begin(ctx, to, m, capnp.ObjectSize{}, 0)
}

// FunctionOf returns the function of the call whose method got ctx, or nil.
func FunctionOf(ctx context.Context) any {
	if m := IncomingOf(ctx); m != nil {
		if d := m.direct(); d != nil && d.caller != nil {
			return d.caller.options.Function
		}
	}
	return nil
}

func (c *Call) hasFunction() bool { return c.options.Function != nil }
