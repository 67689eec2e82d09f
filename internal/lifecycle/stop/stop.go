package stop

import (
	"context"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"
)

// Goodbye is the time for telling the cluster and the database that a node leaves, even if its grace period is over.
const Goodbye = time.Second

// A Plan is what a node or a client adds to Vat.Shutdown. All fields are optional.
type Plan struct {
	// Withdraw stops attracting work.
	Withdraw func(context.Context) error

	// Retire moves other vats' reconnecting references away, and returns when their calls have arrived or the context is done.
	Retire func(context.Context)

	// Unpublish releases the published objects. Names are looked up until then.
	Unpublish func()

	// AbortsOwnCalls says not to wait for the results of this vat's calls, except one-way and streaming ones.
	AbortsOwnCalls bool
}

type planKey struct{}

// With returns a context for Vat.Shutdown that carries p.
func With(ctx context.Context, p Plan) context.Context { return context.WithValue(ctx, planKey{}, p) }

// PlanOf returns the plan of ctx. Its Unpublish is never nil.
func PlanOf(ctx context.Context) Plan {
	p, _ := ctx.Value(planKey{}).(Plan)
	if p.Unpublish == nil {
		p.Unpublish = func() {}
	}
	return p
}

type method struct {
	interfaceID uint64
	ordinal     uint16
}

// These are written only during package initialization.
var background, urgent, reminders = map[method]bool{}, map[method]bool{}, map[method]bool{}

// Background declares that the named methods are housekeeping, such as long polls. They keep references working while a
// vat stops, so it serves them, and doesn't wait for them. Call Background from init.
func Background(methods []server.Method, names ...string) { declare(background, methods, names) }

// Urgent marks methods that peers may still call during a graceful stop. Unlike with Background, the stop waits for these
// calls, so their callers get a reply. Call Urgent from init.
func Urgent(methods []server.Method, names ...string) { declare(urgent, methods, names) }

func declare(set map[method]bool, methods []server.Method, names []string) {
	for _, name := range names {
		m := methods[slices.IndexFunc(methods, func(m server.Method) bool { return m.MethodName == name })]
		set[method{m.InterfaceID, m.MethodID}] = true
	}
}

// IsBackground reports whether a method was passed to Background.
func IsBackground(interfaceID uint64, ordinal uint16) bool {
	return background[method{interfaceID, ordinal}]
}

// IsUrgent reports whether a method was passed to Urgent.
func IsUrgent(interfaceID uint64, ordinal uint16) bool {
	return urgent[method{interfaceID, ordinal}]
}

// Reminders declares that the methods run reminders. Nobody waits for their results, and a stop may interrupt them. Call
// Reminders from init.
func Reminders(methods ...capnp.Method) {
	for _, m := range methods {
		reminders[method{m.InterfaceID, m.MethodID}] = true
	}
}

// IsReminder reports whether a method was passed to Reminders.
func IsReminder(interfaceID uint64, ordinal uint16) bool {
	return reminders[method{interfaceID, ordinal}]
}
