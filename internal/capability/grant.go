package capability

import "context"

// A Grant is the RelayConfig.Context of a relay for a durable object's grant. Such a relay also revokes the callbacks of its
// holders without RelayConfig.Only, because a method may have passed them on to a topic that no cancellation reaches in time.
type Grant struct {
	context.Context

	// CheckGate is like RelayConfig.Check, only for calls on callbacks and results. They may reach no object that checks a lease.
	CheckGate func() error
	// Unused is called in a turn when the relay, its calls, and the references that have passed it are all gone. It must not block.
	Unused func()

	// The relay sets these. Both wait for a turn.
	Cut      func()      // revokes the calls and references at once, instead of a moment after Context has ended
	HasCalls func() bool // reports whether any call is under way
}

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
