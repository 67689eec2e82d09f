package framer

import (
	"fmt"
	"runtime/debug"
)

// Reading and writing happen outside of the Actor's mailbox, where its supervisor would see no panic. So a panic there
// becomes the connection's error, which Upcall.Closed reports. That doesn't cover BatchUpcall.Pause:
// it runs the vat's event loop, whose state all sessions share, and which recovers its own turns.

// A panicError is a panic while an Actor was reading or writing.
type panicError struct {
	reason string
	stack  []byte
}

func newPanicError(reason any) *panicError { return &panicError{fmt.Sprint(reason), debug.Stack()} }

func (e *panicError) Error() string { return "panic: " + e.reason }

// TransportStack returns the stack of the panic. The vat recognizes the error by this method.
func (e *panicError) TransportStack() []byte { return e.stack }

// recoverInto turns a panic into an error. It must be deferred directly.
func recoverInto(err *error) {
	if reason := recover(); reason != nil {
		*err = newPanicError(reason)
	}
}

func isPanic(err error) bool {
	_, ok := err.(*panicError)
	return ok
}
