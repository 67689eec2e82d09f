package vat

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/calls"
	"github.com/vatwork/vatwork/vat/ref"
)

// Go lets the next call on an object begin. ctx is the context of the running method. Call Go before a method waits for other
// objects: otherwise all other calls on its object wait until it returns.
func Go(ctx context.Context) { calls.Go(ctx) }

// Tail returns a context for the call that ends a method. ctx is the context of the method:
//
//	func (d desk) Greet(ctx context.Context, name string) (string, error) {
//		return d.colleague.Greet(vat.Tail(ctx), name)
//	}
//
// The results of the call go to the method's caller directly, even from another vat, and the object is free for its next call at once. The
// method must return what it gets, which are zero values as a rule. Both methods need the same results in the schema.
func Tail(ctx context.Context) context.Context { return calls.Tail(ctx) }

// ReturnEarly returns the references in the results of a method before the method has the other results. Calls on them need not wait then:
//
//	func (p printer) Print(ctx context.Context, text string) (printing.Job, uint32, error) {
//		job := printing.NewJob(&job{})
//		if err := vat.ReturnEarly(ctx, job); err != nil {
//			return job, 0, err
//		}
//		pages, err := p.print(text) // takes a while
//		return job, pages, err
//	}
//
// refs has the references of the results, in the order of the schema. Leave out references that are not known yet, or pass null: calls on them
// wait for the end of the method. The method has to return the same references at its end. If it fails, later calls on them fail, too.
//
// If the results are a struct with a name, callers get its references early from the generated method that ends in Early, such as
// BuyEarly.
func ReturnEarly(ctx context.Context, refs ...ref.Object) error {
	return calls.Early(ctx, calls.RefsIn(refs))
}

// Self returns a reference to the object whose method got ctx, for example to pass it on:
//
//	err := news.Subscribe(ctx, vat.Self[ticker.Subscriber](ctx))
//
// An object that keeps the reference never ends, because there is always a reference to it.
func Self[C ref.Kind](ctx context.Context) C { return calls.As[C](nil, calls.Self(ctx)) }

// Start runs f, which makes a call, and returns as soon as the call is on its way. So one goroutine can have several calls under way, and
// they arrive in order:
//
//	var first, second string
//	waitFirst := vat.Start(ctx, func(ctx context.Context) (err error) { first, err = greeter.Greet(ctx, "Alice"); return err })
//	waitSecond := vat.Start(ctx, func(ctx context.Context) (err error) { second, err = greeter.Greet(ctx, "Bob"); return err })
//	err := errors.Join(waitFirst(), waitSecond())
//
// wait waits until f has returned, and returns its error. Calling it is optional, and it can be called more than once.
//
// f must make the call with the context that it gets. If it makes several, only the first one is sure to arrive before later calls of this
// goroutine. If it makes none, Start waits until f returns. f runs on a goroutine of its own.
func Start(ctx context.Context, f func(context.Context) error) (wait func() error) {
	return calls.Start(ctx, f)
}

// Bootstrap returns the bootstrap capability of peer, as [Vat.Bootstrap] does:
//
//	greeter := vat.Bootstrap[greeting.Greeter](ctx, alice, bob.ID(), bob.Addrs()...)
func Bootstrap[C ref.Kind](ctx context.Context, v *Vat, peer transport.VatID, addrs ...string) C {
	return FromClient[C](v, v.Bootstrap(ctx, peer, addrs...))
}

// Watch reports when x is lost for good, as [Vat.Watch] does.
func Watch[C ref.Kind](ctx context.Context, v *Vat, x C) <-chan error {
	c := ToClient(v, x)
	defer c.Release()
	return v.Watch(ctx, capnp.ClientKind(c))
}

// HostOf returns the vat that calls on x go to now, as [Vat.HostOf] does.
func HostOf[C ref.Kind](v *Vat, x C) transport.VatID {
	c := ToClient(v, x)
	defer c.Release()
	return v.HostOf(capnp.ClientKind(c))
}

// SetForcedGC says whether the vats of this process may start garbage collections. By default they do, so that references that the
// program has forgotten don't keep objects alive in other vats:
//   - 5 seconds after new references were made. These collections take at most a hundredth of one processor's time.
//   - at once when more than 16,384 references are held, and twice as many as after the last collection.
//
// Switch them off if your program controls garbage collection itself. Then release every reference, including those in
// parameters. A forgotten one lives until Go's next collection, and calls fail if too many of them reach Limits.Exports.
func SetForcedGC(enabled bool) { calls.SetForcedGC(enabled) }
