package capability

import (
	"context"
	"time"
)

// IdempotencyHeader names the metadata that holds a call's idempotency key. An empty value means that the call has none.
const IdempotencyHeader = "vatwork-idempotency-key"

// MaxKeyBytes bounds an idempotency key.
const MaxKeyBytes = 256

const (
	// EmptyKey stands for an empty key, so that the host refuses the call instead of running it without a key.
	EmptyKey = "vatwork-empty"

	// RetryPrefix begins the keys of vat.RetryWithKey. It gives up after RetryFor, so hosts need not keep them for long.
	RetryPrefix = "vatwork-retry-"
	RetryFor    = 5 * time.Minute
)

// OutgoingKey is the key of the string that vat.WithIdempotencyKey was given, in the context that it returns.
type OutgoingKey struct{}

// A KeyedCall is a running call with an idempotency key. The vat carries the key, and package saved stores the outcome.
type KeyedCall interface {
	Key() string
	// Delivery returns the value of DeliveryHeader, or "".
	Delivery() string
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

// KeyedCallKey is the key of the KeyedCall in the context of a method.
type KeyedCallKey struct{}

// KeyedCallOf returns the call whose method runs with ctx, or nil if that has no key.
func KeyedCallOf(ctx context.Context) KeyedCall {
	c, _ := ctx.Value(KeyedCallKey{}).(KeyedCall)
	return c
}
