package streams

import (
	"errors"
	"sync/atomic"
)

// A stream's error is reported once. So vat.Retry must not repeat a function that has only made the final call: the second attempt
// would succeed without the items.

var attempts atomic.Uint64

// An Attempt identifies one run of such a function.
type Attempt uint64

// BeginAttempt must be called before the function.
func BeginAttempt() Attempt { return Attempt(attempts.Add(1)) }

// Inherited reports whether err is from a stream that began before a.
func (a Attempt) Inherited(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.after < a
}

// An Error is the error of a stream, as the call after it or WaitStreaming gets that.
type Error struct {
	Err   error
	after Attempt // the latest one when the items began
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// Wrap returns an Error like e, for err.
func (e *Error) Wrap(err error) *Error { return &Error{err, e.after} }

// ifResumed returns r, which may be nil, if it has items that no Reset has vouched for.
func (r *run) ifResumed() *run {
	if r == nil || !r.isResumed {
		return nil
	}
	return r
}
