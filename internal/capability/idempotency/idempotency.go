package idempotency

import (
	"context"
	"time"
)

// MetadataKey names the metadata that holds a call's key. An empty value means that the call has none.
const MetadataKey = "vatwork-idempotency-key"

const (
	// EmptyKey stands for an empty key, so that the host refuses the call instead of running it without a key.
	EmptyKey = "vatwork-empty"

	// RetryPrefix begins the keys of vat.RetryWithKey. It gives up after RetryFor, so hosts need not keep them for long.
	RetryPrefix = "vatwork-retry-"
	RetryFor    = 5 * time.Minute
)

// A Call is a running call that has a key.
type Call interface {
	Key() string
	// Method returns the ids of the interface and of the method.
	Method() (uint64, uint16)
	// Arguments returns the arguments in a form that depends on neither the route nor the version of the caller's
	// schema. It fails for a call that can't be deduplicated.
	Arguments() ([]byte, error)
	// Outcome encodes the results of the method, or its error. It returns nil after a tail call, whose target gets the key.
	Outcome(err error) ([]byte, error)
	// Replay sets the results from an earlier Outcome, or returns its error.
	Replay(outcome []byte) error
}

// CallKey is the key of the Call in the context of a method.
type CallKey struct{}

// Of returns the call whose method runs with ctx, or nil if that has no key.
func Of(ctx context.Context) Call {
	c, _ := ctx.Value(CallKey{}).(Call)
	return c
}
