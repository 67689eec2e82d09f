package capability

import (
	"context"
	"time"
)

// PermitWait is how long a revocation takes at most. No permit that a vat has lent outlasts it: see package narrow.
const PermitWait = 14500 * time.Millisecond

// A Link is the RelayConfig.Context of a relay for a grant or a saved reference. Every reference that passes such a relay, in
// parameters or results, ends with the context, even without RelayConfig.Only.
type Link interface {
	context.Context
	LinkOwner() LinkOwner
}

// A LinkOwner is a node's right to serve the links of a shard or a store. It is comparable.
type LinkOwner interface {
	// MayLend returns an error if a revocation might not wait for a permit that is lent now. It doesn't block.
	MayLend() error
}

// A Grant is the Link of a durable object's grant.
type Grant struct {
	context.Context

	Object, Name string // the object's ID, and its name for the grant; a derived link has that of its root
	Actor        string // the object's name in the dashboard, which it also has while it isn't active

	Owner LinkOwner

	// CheckGate is like RelayConfig.Check, only for calls on callbacks and results. They may reach no object that checks a lease.
	CheckGate func(isCallback bool) error
	// Unused is called in a turn when the relay, its calls, and the references that have passed it are all gone. It must not block.
	Unused func()

	// The relay sets these. They wait for a turn.
	Cut      func()      // revokes the calls and references at once, instead of a moment after Context has ended
	HasCalls func() bool // reports whether any call is under way
	InTurn   func(func())

	// WatchMessages notes the messages that are under way to callbacks. The result tells a graceful stop that those of them that are
	// still unfinished are lost. The relay sets it, and both must be called with InTurn.
	WatchMessages func() (reportLost func())

	// LongestCall returns the age of the holders' oldest call that is expected to end by itself, in whichever vat it runs. That
	// excludes methods that have called vat.GoUntilShutdown. Other vats report those when asked, so poll LongestCall. The relay sets
	// it, and it must be called with InTurn.
	LongestCall func() (age time.Duration, exists bool)
}

// LinkOwner implements Link.
func (g *Grant) LinkOwner() LinkOwner { return g.Owner }

type grantKey struct{}

// Value implements context.Context.
func (g *Grant) Value(key any) any {
	if key == (grantKey{}) {
		return g
	}
	return g.Context.Value(key)
}

// IsGranted reports whether ctx belongs to a call that has come through a grant in this vat.
func IsGranted(ctx context.Context) bool { return ctx.Value(grantKey{}) != nil }

// OwnGrantKey is the context key for the *Grant that a method's own call has come through. Unlike IsGranted, it doesn't find a grant
// that the call is only bound to through another context.
type OwnGrantKey struct{}

// Indirect returns bound, which may be nil, as the context for a tail call. That call ends with a grant, but hasn't come through it.
func Indirect(bound context.Context) context.Context {
	if g, isGrant := bound.(*Grant); isGrant {
		return struct{ *Grant }{g}
	}
	return bound
}
