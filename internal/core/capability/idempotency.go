package capability

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"
)

// IdempotencyHeader names the metadata that holds a call's idempotency key. An empty value means that the call has none.
const IdempotencyHeader = "vatwork-idempotency-key"

// FirstTryHeader names the metadata of a call in vat.RetryWithKey that is certainly no retry. If the object already has its
// key, the caller has made two calls of the method, and the second fails as KeyUnsupported with the text SecondCall.
const (
	FirstTryHeader = "vatwork-first-try"
	SecondCall     = "the function of RetryWithKey has already called this method of the object, and a second call would count as a retry: " +
		"give each call its own RetryWithKey"
)

// MaxKeyBytes bounds an idempotency key.
const MaxKeyBytes = 256

const (
	// EmptyKey stands for an empty key, so that the host refuses the call instead of running it without a key.
	EmptyKey = "vatwork-empty"

	// RetryPrefix begins the keys of vat.RetryWithKey. It gives up after RetryFor, so hosts need not keep them for long.
	RetryPrefix = "vatwork-retry-"
	RetryFor    = 5 * time.Minute

	// PagePrefix begins the keys of a web page's retryWithKey, which are random.
	PagePrefix = RetryPrefix + "page-"
)

// outsiderMark begins a key from QualifyKey, after RetryPrefix if that has one.
const outsiderMark = "vatwork-outsider-"

// QualifyKey returns the form in which an outsider's key travels on from the method that it was given to, which scope
// names. The result is still recognized as an outsider's, and is kept for as long. Receipts are stored under it, so it
// must not change.
func QualifyKey(scope, key string) string {
	prefix := outsiderMark
	if strings.HasPrefix(key, RetryPrefix) {
		prefix = RetryPrefix + outsiderMark
	}
	return fmt.Sprintf("%s%x", prefix, sha256.Sum256(fmt.Appendf(nil, "%q%s", scope, key)))
}

// IsQualified reports whether key looks like a result of QualifyKey.
func IsQualified(key string) bool {
	return strings.HasPrefix(strings.TrimPrefix(key, RetryPrefix), outsiderMark)
}

// A KeyScope is the object that deduplicates a running call.
type KeyScope interface {
	// KeyScope returns a name that is the same on every node. It returns "" once the object has stored the key with a
	// write: the method never runs again, so the key need not travel on.
	KeyScope() string
	// ObjectID identifies the object for Forwarders.With.
	ObjectID() string
	// AskedGrant returns the call's Origin.Grant if the method has called saved.GrantName, and otherwise "".
	AskedGrant() string
}

// KeyScopeKey is the key of the KeyScope in the context of a durable object's method.
type KeyScopeKey struct{}

// OutgoingKey is the key of the string that vat.WithIdempotencyKey was given, in the context that it returns.
type OutgoingKey struct{}

// A KeyedCall is a running call with an idempotency key. The vat carries the key, and package saved stores the outcome.
type KeyedCall interface {
	Key() string
	// IsOutsiders reports whether a caller that isn't a member has chosen the key, even if a tail call has passed it on.
	IsOutsiders() bool
	// CallerDigest returns the call's Origin.Caller, and MetadataDigest its Origin.Metadata.
	CallerDigest() string
	MetadataDigest() string
	// Forwarders returns the durable objects that have passed the key on.
	Forwarders() Forwarders
	// IsFirstTry reports whether the call has FirstTryHeader.
	IsFirstTry() bool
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
