package fault

import (
	"errors"

	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/streams"
)

// An itemError is the error of a stream item, as the program gets it from a later call.
type itemError struct{ error }

func (e itemError) Unwrap() error { return e.error }

// OfStream returns the exception for a call that follows a stream which has failed with err. It never has the code NotRun: that call
// may have run, and repeating it would not repeat the items.
func OfStream(err error) *rpc.Exception {
	marker, isMarked := err.(*streams.Error)
	if isMarked {
		err = marker.Err
	}
	item, isExplained := errors.Unwrap(err).(*CallError)
	if isExplained {
		err = item.Cause
	}
	inner := ExceptionOf(err).AfterRun()
	e := new(*inner)
	if isMarked {
		e.Cause = marker.Wrap(inner)
	}
	if isExplained {
		e.Cause = itemError{OfCall(item.Method, item.At, new(*e))}
	}
	return e
}

// OfItem converts the result of Stream.Reset for the program. It has the form and the codes of the item's own error, and still tells
// vat.Retry when the items began.
func OfItem(err error) error {
	marker, isMarked := err.(*streams.Error)
	if !isMarked {
		return err
	}
	inner := ExceptionOf(marker.Err)
	e := new(*inner)
	e.Cause = marker.Wrap(inner)
	if item, isExplained := errors.Unwrap(marker.Err).(*CallError); isExplained {
		return OfCall(item.Method, item.At, e)
	}
	return ErrorOf(e)
}

// ItemIn returns the item's error if err is from OfStream, and otherwise nil.
func ItemIn(err error) error {
	if e, ok := err.(*rpc.Exception); ok {
		if item, ok := e.Cause.(itemError); ok {
			return item.error
		}
	}
	return nil
}
