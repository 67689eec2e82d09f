package stop

import (
	"context"
	"slices"

	"capnproto.org/go/capnp/v3/server"
)

// A Plan is what a node or a client adds to Vat.Shutdown. All fields are optional.
type Plan struct {
	// Withdraw stops attracting work.
	Withdraw func(context.Context) error

	// Retire moves other vats' reconnecting references away, and returns when their calls have arrived or the context is
	// done. It is called again for those that have come back for a callback, possibly while an earlier call still waits.
	Retire func(context.Context)

	// Unpublish releases the published objects. Names are looked up until then.
	Unpublish func()

	// AbortsOwnCalls says not to wait for the results of this vat's calls, except one-way and streaming ones.
	AbortsOwnCalls bool
}

type planKey struct{}

// With returns a context for Vat.Shutdown that carries p.
func With(ctx context.Context, p Plan) context.Context { return context.WithValue(ctx, planKey{}, p) }

// PlanOf returns the plan of ctx, with functions that do nothing in place of nil.
func PlanOf(ctx context.Context) Plan {
	p, _ := ctx.Value(planKey{}).(Plan)
	if p.Withdraw == nil {
		p.Withdraw = func(context.Context) error { return nil }
	}
	if p.Retire == nil {
		p.Retire = func(context.Context) {}
	}
	if p.Unpublish == nil {
		p.Unpublish = func() {}
	}
	return p
}

type method struct {
	interfaceID uint64
	ordinal     uint16
}

// background is written only during package initialization.
var background = map[method]bool{}

// Background declares that the named methods are housekeeping, such as long polls. They keep references working while a
// vat stops, so it must not wait for them. Call Background from init.
func Background(methods []server.Method, names ...string) {
	for _, name := range names {
		m := methods[slices.IndexFunc(methods, func(m server.Method) bool { return m.MethodName == name })]
		background[method{m.InterfaceID, m.MethodID}] = true
	}
}

// IsBackground reports whether a method was passed to Background.
func IsBackground(interfaceID uint64, ordinal uint16) bool {
	return background[method{interfaceID, ordinal}]
}
