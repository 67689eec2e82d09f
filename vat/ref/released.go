package ref

// This file keeps what earlier versions exported for the vat itself. Nothing uses it.

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/host"
	"github.com/vatwork/vatwork/vat/internal/calls"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// Deprecated: Streaming calls have their window by themselves.
type Window = calls.Window

// Deprecated: Use the context of the method.
func IsForgotten(ctx context.Context) bool { return calls.IsForgotten(ctx) }

// Deprecated: Use vat.SetPipeline.
func SetPipeline(ctx context.Context, results capnp.Struct) error {
	return gocapnp.SetPipeline(ctx, results)
}

// Deprecated: Use IncomingOf.
func MethodOf(ctx context.Context, results capnp.Struct) *Incoming {
	if m := calls.IncomingOf(ctx); m != nil && m.HasResults(results) {
		return (*Incoming)(m)
	}
	return nil
}

// Deprecated: vat.Spawn takes the methods of capnpc-go's code as they are.
func WithCalls(methods []Method) []Method { return methods }

// Deprecated: Use vat.Spawn.
type Actor interface {
	Host() *host.Host
	Aside(interfaceID uint64) func(context.Context, capnp.Recv)
}

// Deprecated: Use Params.
func (m *Incoming) Args() capnp.Struct { return m.inner().Args() }

// Deprecated: Use vat.UntilShutdown.
func (m *Incoming) Life() context.Context { return m.inner().Life() }

// Deprecated: Only the vat may call it.
func (m *Incoming) Begins(on *host.Instance) { m.inner().Begins(on) }

// Deprecated: Only the vat may call it.
func (m *Incoming) Canceled() { m.inner().Canceled() }

// Deprecated: Only the vat may call it.
func (c *Call) Ask() { c.inner().Ask() }

// Deprecated: Only the vat may call it.
func (c *Call) Fail(err error) { c.inner().Fail(err) }

// Deprecated: Only the vat may call it.
func (c *Call) GiveUp() { c.inner().GiveUp() }

// Deprecated: Only the vat may call it.
func (c *Call) Handle() { c.inner().Handle() }

// Deprecated: Only the vat may call it.
func (c *Call) Returned() turns.Task { return c.inner().Returned() }

// Deprecated: Only the vat may call it.
func (c *Call) Watched() *engine.Watched { return c.inner().Watched() }
