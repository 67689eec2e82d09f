package vat

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/wire"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// This file has what only programs with the code of capnpc-go need. docs/interop.md says how to mix it with that of vatgen.

// ToClient returns a client for the same object as x, for capnpc-go code:
//
//	old := oldgreeting.Greeter(vat.ToClient(v, greeter))
//
// The caller must release it. x can be of either kind. If v is nil, the client belongs to the vat that x came from.
// A client for another vat doesn't have the interceptors that [Intercept] has added to a vatgen reference.
func ToClient[C ref.Kind](v *Vat, x C) capnp.Client { return engine.ToClient(v.engine(), x) }

// FromClient returns a reference to the same object as c, a capnpc-go client:
//
//	greeter := vat.FromClient[greeting.Greeter](v, capnp.Client(old))
//
// It takes ownership of c.
func FromClient[C ref.Kind](v *Vat, c capnp.Client) C { return engine.ClientAs[C](v.k.Local.Engine, c) }

// engine returns the engine of v, or nil if v is nil.
func (v *Vat) engine() *engine.Engine {
	if v == nil {
		return nil
	}
	return v.k.Local.Engine
}

// TailCall finishes a method with a call on another capability, whose results become the results of the method. method
// is the generated method of the client, as a method expression. params sets the parameters:
//
//	func (b bank) Open(ctx context.Context, call Bank_open) error {
//		return vat.TailCall(ctx, call, b.branch, Branch.Open, func(p Branch_open_Params) error { ... })
//	}
//
// Both methods must return the same Go type, R. They do if they are the same method of one
// interface, or if their results are the same named struct in the schema:
//
//	struct Opened { account @0 :Account; }
//	interface Bank { open @0 (owner :Text) -> Opened; }
//	interface Branch { open @0 (owner :Text) -> Opened; }
//
// With "-> (account :Account)" in both, each method has a type of its own, and the compiler reports
// that the type arguments do not match. Then change the schema, or return the capability as a
// promise, without waiting for the call:
//
//	answer, release := b.branch.Open(ctx, func(p Branch_open_Params) error { ... })
//	defer release()
//	results, err := call.AllocResults()
//	if err != nil {
//		return err
//	}
//	return results.SetAccount(answer.Account().AddRef())
//
// ctx and call are the arguments of the method, which must not have allocated its results. The method has to return the
// error of TailCall: the error of params, or nil as soon as the call is sent, so that the object can begin its next
// call at once. The caller of the method gets the results or the error of the call unchanged. If the caller cancels,
// the call is canceled.
//
// If the call goes to another vat, its results go from there to the caller directly, unless one of
// the two vats does not support that. The caller can pipeline calls on them as usual. If the target is a promise of
// another vat in this process, calls can be reordered when it resolves, so create the promise in the method's own vat.
//
// TailCall waits in two cases. If the capability is a promise that go-capnp has made without a vat,
// such as the result of a local call, it waits until that is resolved. If go-capnp has called the
// method without a vat, it waits for the results, and copies them. Meanwhile the object runs its next call.
func TailCall[C ~capnp.ClientKind, P any, R ~capnp.StructKind, F interface{ Struct() (R, error) }](
	ctx context.Context,
	call interface{ AllocResults() (R, error) },
	to C,
	method func(C, context.Context, func(P) error) (F, capnp.ReleaseFunc),
	params func(P) error,
) error {
	results, err := call.AllocResults()
	if err != nil {
		return err
	}
	ctx, next, isTail, err := gocapnp.Tail(ctx, capnp.Struct(results), capnp.Client(to))
	if err != nil {
		return err
	}
	if isTail {
		defer next.Release()
		to = C(next)
	}
	answer, release := method(to, ctx, params)
	defer release()
	if c, ok := call.(interface{ Go() }); ok && !kernel.HasTailCalled(ctx) { // The calls of generated code have this method.
		c.Go()
	}
	got, err := answer.Struct()
	if err == nil {
		err = wire.CheckForeign(capnp.Struct(got), wire.MaxDepth)
	}
	if err != nil {
		return err
	}
	return wire.Copy(capnp.Struct(results), capnp.Struct(got))
}

// SetPipeline is for capnpc-go code. With code from vatgen, use [ReturnEarly].
//
// It delivers calls that are pipelined on the results of a method while the method still
// runs. They go to the capabilities that results has so far, which may be promises:
//
//	results, err := call.AllocResults()
//	...
//	bar, release := b.to.Bar(ctx, nil)
//	defer release()
//	err = results.SetCap(bar.Cap())
//	...
//	err = vat.SetPipeline(ctx, results)
//	... // wait for bar, look at it, and set the other results
//
// ctx is the context of the method. After SetPipeline, the method can set other fields, but must
// not change these capabilities. Calls on a capability that is not set yet wait until the method
// returns. If the method fails, later calls fail, too.
//
// A second SetPipeline for the same call is an error. If a method was called by go-capnp alone, and
// not through a vat, SetPipeline does nothing.
func SetPipeline[R ~capnp.StructKind](ctx context.Context, results R) error {
	return gocapnp.SetPipeline(ctx, capnp.Struct(results))
}

// client returns a client for d, or err if that is not nil. It takes ownership of d.
func (v *Vat) client(d graph.Destination, err error) (c capnp.Client, _ error) {
	if err == nil {
		v.k.Local.Loop.Run(func() { c = v.k.Local.Client(d) })
	}
	return c, err
}
