package command

import (
	"context"
	"errors"
	"strings"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/control"
)

// Exit codes.
const (
	exitOK         = 0
	exitFailed     = 1
	exitUsage      = 2
	exitNotFound   = 3 // no such name, no such member
	exitNotRunning = 4 // no node runs on the data folder
	exitGone       = 5 // the host of a name, or a member, does not answer
)

// A failure is an error of a command that has started. Other errors are about the command line.
type failure struct{ err error }

func (f *failure) Error() string { return f.err.Error() }
func (f *failure) Unwrap() error { return f.err }

// failed returns err as a failure, or nil if err is nil.
func failed(err error) error {
	if err == nil {
		return nil
	}
	return &failure{err}
}

func exitCodeOf(err error) int {
	if _, ok := errors.AsType[*failure](err); !ok {
		return exitUsage
	}
	if _, ok := errors.AsType[*notFound](err); ok {
		return exitNotFound
	}
	if _, ok := errors.AsType[*control.NotRunningError](err); ok {
		return exitNotRunning
	}
	e, ok := errors.AsType[*exc.Exception](err)
	if ok && e.Type == exc.Disconnected || errors.Is(err, context.DeadlineExceeded) {
		return exitGone
	}
	return exitFailed
}

// notFound reports that there is no such name, or no such member.
type notFound struct{ what string }

func (e *notFound) Error() string { return e.what }

// orMissing returns the error of a call that has looked for something: err, or missing if it was not found.
func orMissing(found bool, err, missing error) error {
	if err == nil && !found {
		return missing
	}
	return plain(err)
}

// late is the error of a command that ran out of time.
type late string

func (e late) Error() string { return string(e) }
func (e late) Unwrap() error { return context.DeadlineExceeded }

// plain removes the name of the method that go-capnp puts in front of a call's error.
func plain(err error) error {
	if e, ok := errors.AsType[late](err); ok {
		_, waits, _ := strings.Cut(err.Error(), string(e)) // The vat adds what the call was waiting for, if it knows.
		return e + late(waits)
	}
	if e, ok := err.(*exc.Exception); ok && e.Prefix == "" { // Only the outermost exception names the method.
		if cause := errors.Unwrap(e.Cause); cause != nil {
			return &exc.Exception{Type: e.Type, Cause: cause}
		}
	}
	return err
}

// explain returns an error with text instead of err if the object does not implement the method.
func explain(err error, text string) error {
	if exc.TypeOf(err) == exc.Unimplemented {
		return errors.New(text)
	}
	return plain(err)
}
