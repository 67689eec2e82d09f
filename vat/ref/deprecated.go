package ref

// Earlier versions exported the names in this file for package vat. They stay because programs may use them, and can go with the next
// incompatible release. Nothing else in this package needs them. Where a function takes an engine, programs pass nil.

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/vat/internal/driver"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// Deprecated: Use vat.ToClient.
func ToClient[C Kind](e *engine.Engine, x C) capnp.Client { return engine.ToClient(e, x) }

// Deprecated: Use vat.ToClient, and release x.
func IntoClient[C Kind](e *engine.Engine, x C) capnp.Client { return engine.IntoClient(e, x) }

// Deprecated: Use vat.FromClient.
func FromClient[C Kind](e *engine.Engine, c capnp.Client) C { return engine.ClientAs[C](e, c) }

// Deprecated: Use a literal such as Greeter{Ref: x}, or vat.ToClient.
func To[C Kind](e *engine.Engine, x Ref) C { return engine.As[C](e, x.inner()) }

// Deprecated: Use vat.Intercept.
func Through[C Kind](e *engine.Engine, c capnp.Client) C { return engine.InterceptedAs[C](e, c) }

// Deprecated: Use vat.Config.OfferFor.
func Offered(e *engine.Engine, x Object) graph.Destination { return engine.RefIn(x).Offered(e) }

// Deprecated: Use vat.Self.
func Self[C Kind](ctx context.Context) C { return engine.As[C](nil, engine.Self(ctx)) }

// Deprecated: Use vat.Go.
func Go(ctx context.Context) { engine.Go(ctx) }

// Deprecated: Use vat.Start.
func Start(ctx context.Context, f func(context.Context) error) (wait func() error) {
	return engine.Start(ctx, f)
}

// Deprecated: Use vat.Tail.
func Tail(ctx context.Context) context.Context { return engine.Tail(ctx) }

// Deprecated: Use vat.ReturnEarly.
func Early(ctx context.Context, refs ...Object) error { return engine.Early(ctx, engine.RefsIn(refs)) }

// Deprecated: Streaming calls manage their own window.
type Window = flow.Window

// Deprecated: Use the context of the method.
func IsForgotten(ctx context.Context) bool { return engine.IsForgotten(ctx) }

// Deprecated: Use vat.SetPipeline.
func SetPipeline(ctx context.Context, results capnp.Struct) error {
	return gocapnp.SetPipeline(ctx, results)
}

// Deprecated: Use IncomingOf.
func MethodOf(ctx context.Context, results capnp.Struct) *Incoming {
	if m := engine.IncomingOf(ctx); m != nil && m.HasResults(results) {
		return (*Incoming)(m)
	}
	return nil
}

// Deprecated: vat.Spawn takes the methods of capnpc-go's code as they are.
func WithCalls(methods []Method) []Method { return methods }

// Deprecated: Use vat.Spawn.
type Actor interface {
	Host() *actors.Host
	Aside(interfaceID uint64) func(context.Context, capnp.Recv)
}

// Deprecated: Use Params.
func (m *Incoming) Args() capnp.Struct { return m.inner().Args() }

// Deprecated: Use vat.UntilShutdown.
func (m *Incoming) Life() context.Context { return m.inner().Life() }

// Deprecated: Only the vat may call it.
func (m *Incoming) Begins(on *actors.Instance) { m.inner().Begins(on) }

// Deprecated: Only the vat may call it.
func (m *Incoming) Canceled() { m.inner().Canceled() }

// Deprecated: Only the vat may call it.
func (m *Incoming) Cancel() { m.inner().Canceled() }

// Deprecated: Only the vat may call it.
func (c *Call) Ask() { engine.SentCall{Call: c.inner()}.Ask() }

// Deprecated: Only the vat may call it.
func (c *Call) Fail(err error) { engine.SentCall{Call: c.inner()}.Fail(err) }

// Deprecated: Only the vat may call it.
func (c *Call) GiveUp() { engine.SentCall{Call: c.inner()}.GiveUp() }

// Deprecated: Only the vat may call it.
func (c *Call) Handle() { engine.SentCall{Call: c.inner()}.Handle() }

// Deprecated: Only the vat may call it.
func (c *Call) Returned() turns.Task { return engine.SentCall{Call: c.inner()}.Returned() }

// Deprecated: Only the vat may call it.
func (c *Call) Watched() *driver.Watched { return engine.SentCall{Call: c.inner()}.Watched() }
