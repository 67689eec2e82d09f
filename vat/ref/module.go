package ref

// This file is for other packages of this module, which need to look into a Ref. Programs use package vat.

import (
	"context"
	"errors"
	"reflect"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/host"
	"github.com/vatwork/vatwork/vat/internal/calls"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// ToClient implements vat.ToClient.
func ToClient[C Kind](e *engine.Engine, x C) capnp.Client {
	if o, isRef := any(x).(Object); isRef {
		return o.shared().Client(e)
	}
	return convert[capnp.Client](x).AddRef()
}

// IntoClient is like ToClient, but takes ownership of x if x is a client of capnpc-go's code.
func IntoClient[C Kind](e *engine.Engine, x C) capnp.Client {
	if o, isRef := any(x).(Object); isRef {
		return o.shared().Client(e)
	}
	return convert[capnp.Client](x)
}

// FromClient implements vat.FromClient.
func FromClient[C Kind](e *engine.Engine, c capnp.Client) (x C) {
	if to, isRef := any(&x).(referrer); isRef {
		to.set(calls.FromClient(e, c))
		return x
	}
	return convert[C](c)
}

// To converts x to another kind of reference, and takes ownership of x.
func To[C Kind](e *engine.Engine, x Ref) (y C) {
	if to, isRef := any(&y).(referrer); isRef {
		to.set(x.r)
		return y
	}
	defer x.Release()
	return convert[C](x.r.Client(e))
}

// convert converts between capnp.Client and the client types of capnpc-go's code.
func convert[C any](client any) C {
	return reflect.ValueOf(client).Convert(reflect.TypeFor[C]()).Interface().(C)
}

// Through is like FromClient, for vat.Intercept: calls go through c, because c has interceptors.
func Through[C Kind](e *engine.Engine, c capnp.Client) C {
	x := FromClient[C](e, c)
	if o, isRef := any(x).(Object); isRef {
		o.shared().Intercept()
	}
	return x
}

// NewActor returns the first reference to an object of vat.Spawn.
func NewActor[C Kind](e *engine.Engine, h *host.Host) C { return To[C](e, Ref{calls.NewActor(e, h)}) }

// Offered converts a result of vat.Config.OfferFor to a destination, which the caller must release. It returns nil if x is null. Call it in a turn of e.
func Offered(e *engine.Engine, x Object) graph.Destination {
	if x == nil {
		return nil
	}
	return x.shared().Offered(e)
}

// Self implements vat.Self.
func Self[C Kind](ctx context.Context) C {
	e, _ := engine.Serving(ctx)
	return To[C](e, Ref{calls.Self(ctx)})
}

// Go implements vat.Go.
func Go(ctx context.Context) {
	if m := IncomingOf(ctx); m != nil {
		m.Go()
	}
}

// Start implements vat.Start.
func Start(ctx context.Context, f func(context.Context) error) (wait func() error) {
	return calls.Start(ctx, f)
}

// Tail implements vat.Tail.
func Tail(ctx context.Context) context.Context { return calls.Tail(ctx) }

// Early implements vat.ReturnEarly.
func Early(ctx context.Context, refs ...Object) error {
	all := make([]*calls.Ref, len(refs))
	for i, x := range refs {
		all[i] = x.shared()
	}
	return calls.Early(ctx, all)
}

// ReadStruct implements vat.ReadStruct.
func ReadStruct(e *engine.Engine, from capnp.Struct, x Struct) error {
	refs, err := calls.RefsOf(e, from)
	if err != nil {
		return err
	}
	t := &calls.Table{Refs: refs}
	x.ReadCapnp(Reader{from, t})
	t.ReleaseOthers()
	return t.Err
}

var errSmallStruct = errors.New("the struct of capnpc-go's code has less fields: generate that code from the same schema")

// WriteStruct implements vat.WriteStruct.
func WriteStruct(e *engine.Engine, x Struct, to capnp.Struct) error {
	if !to.IsValid() || !fits(x.CapnpSize(), to.Size()) {
		return errSmallStruct
	}
	for at := capnp.DataOffset(0); capnp.Size(at) < to.Size().DataSize; at += wordLength {
		to.SetUint64(at, 0)
	}
	for i := range to.Size().PointerCount {
		if err := to.SetPtr(i, capnp.Ptr{}); err != nil {
			return err
		}
	}
	others := to.Message().CapTable().Len()
	t := &calls.OutTable{Table: calls.Table{Refs: make([]*calls.Ref, others)}}
	x.WriteCapnp(Writer{to, t})
	if t.Err != nil {
		return t.Err
	}
	return calls.AddClients(to.Message(), e, t.Refs[others:])
}

// IncomingOf returns the call whose method got ctx, or nil if no vat has called the method.
func IncomingOf(ctx context.Context) *Incoming { return (*Incoming)(calls.IncomingOf(ctx)) }

// Stream returns the id of the streaming calls that m belongs to, or that it follows before its caller knows whether one has failed. Otherwise it
// returns 0.
func (m *Incoming) Stream() uint32 {
	if _, call := m.Serving(); call != nil && call.Caller != nil {
		return call.Caller.Stream
	}
	return 0
}

// A Stream stands for the streaming calls of a page on an object. After one has failed, the host refuses the others, until Renew.
type Stream = engine.Stream

// InStream returns a context for a call of m by Call.Then. The call belongs to s if it is streaming. Otherwise it follows the calls of s.
func InStream(ctx context.Context, m *capnp.Method, s *Stream, isStreaming bool) context.Context {
	return engine.WithStream(ctx, rpc.Method{Interface: m.InterfaceID, Ordinal: m.MethodID}, s, isStreaming)
}
