package saved

import "github.com/vatwork/vatwork/vat"

// Error codes for input that this package refuses. A program that passes its users' input on can tell their mistakes from
// its own failures by these.
const (
	// InvalidArgument is the error code for a malformed or out-of-range argument, such as an empty or overlong key, a time
	// that no reminder can have, or a text that is no saved reference.
	InvalidArgument vat.ErrorCode = "invalid argument"

	// InvalidCursor is the error code for a cursor that is damaged, or belongs to another feed, index or version of an
	// index. Start again without it.
	InvalidCursor vat.ErrorCode = "invalid cursor"

	// LimitExceeded is the error code for data that is too large or too numerous, such as a state of more than 1 MiB or an
	// object's 101st reminder. For a full outbox, the error has the type overloaded, and a later attempt can succeed.
	LimitExceeded vat.ErrorCode = "limit exceeded"
)
