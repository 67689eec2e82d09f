package kernel

import (
	"context"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/ref"
)

// The runtime works with references, whichever kind the program uses. These functions convert at the edge.
//
// Releasing a reference releases all its copies, so each owner needs its own: see Keep and Copy. Those have no finalizer, because
// the runtime's state is reachable from their vat. So the owner must release them, or pass them to As or vat.Give.

// Keep returns a new reference through v to the object of x, or null if x has resolved to null. It waits for a turn.
func Keep[C ref.Kind](v Public, x C) ref.Ref {
	return engine.Wrap[ref.Ref](engine.Keep(Of(v).Local.Engine, x))
}

// Copy returns a new reference to the object of x, through the same vat. It doesn't block.
func Copy(x ref.Ref) ref.Ref { return engine.Wrap[ref.Ref](engine.RefIn(x).Copy()) }

// Borrow returns a reference for calls on x, which may belong to any vat or none. The caller must call release, and not release the reference.
func Borrow[C ref.Kind](x C) (_ ref.Ref, release func()) {
	r, release := gocapnp.Borrow(x)
	return engine.Wrap[ref.Ref](r), release
}

// As converts x for the program, and takes ownership of it.
func As[C ref.Kind](v Public, x ref.Ref) C { return engine.As[C](Of(v).Local.Engine, engine.RefIn(x)) }

// WithClient is like Keep, but all conversions of the result and of its copies return the same client, and so share its streams.
func WithClient(v Public, x ref.Ref) ref.Ref {
	e := Of(v).Local.Engine
	return engine.Wrap[ref.Ref](engine.FromClient(e, engine.ToClient(e, x)))
}

// ForOffer returns x as the result of a function such as vat.Config.OfferFor, and takes ownership of it.
func ForOffer(x ref.Ref) ref.Object {
	engine.RefIn(x).ReleaseWhenPassed()
	return x
}

// MethodsOf returns the methods that a generated function of either generator makes for s. generated may be nil.
func MethodsOf[S any, M ref.MethodKind](generated func([]M, S) []M, s S) []ref.Method {
	if generated == nil {
		return nil
	}
	return gocapnp.Methods(generated(nil, s))
}

// IsForgotten reports whether ctx belongs to a method that runs although its call was canceled.
func IsForgotten(ctx context.Context) bool { return engine.IsForgotten(ctx) }

// An Outlasting is the dormant.Dispatcher of an actor whose object may outlast it.
type Outlasting interface {
	// Self returns the reference for vat.Self, unless the actor's own will do. The caller must release it.
	Self() (_ ref.Ref, has bool)
}

// CheckPublished returns an error if x must not be offered to other programs, because they would bypass its client interceptors.
func CheckPublished[C ref.Kind](x C) error { return gocapnp.CheckPublished(x) }

// HasTailCalled reports whether the method that got ctx has made a tail call, which leaves when it returns. Only that method may ask.
func HasTailCalled(ctx context.Context) bool {
	m := engine.IncomingOf(ctx)
	return m != nil && m.HasTailCalled()
}
