package capability

import "strings"

// NestedHeader names the metadata that marks a nested call: one that a Rerunnable method makes, directly or through other
// methods. The call is repeated whenever that method is, so a durable object refuses its writes. An outsider's mark is
// ignored, because it could otherwise keep a method from storing a failed login, for example.
const NestedHeader = "vatwork-nested"

// A Rerunnable is a running method that the runtime may run again: that of a keyed call, a message or a reminder.
type Rerunnable interface {
	// BeforeCall is called before each of the method's calls that has no stable key. It reports whether the call gets
	// NestedHeader. An error fails the call.
	BeforeCall() (isNested bool, err error)
}

// IsStableKey reports whether a method can give a call the same idempotency key in each of its runs. The keys of
// vat.RetryWithKey are random.
func IsStableKey(key string) bool { return key != "" && !strings.HasPrefix(key, RetryPrefix) }
