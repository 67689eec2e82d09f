package errcode

import (
	"context"
	"errors"

	"capnproto.org/go/capnp/v3/exc"
)

// Unavailable marks an error for IsUnavailable, within this process. It keeps the error's text and codes.
func Unavailable(err error) error { return unavailable{err} }

type unavailable struct{ error }

func (u unavailable) Unwrap() error { return u.error }

// IsUnavailable reports whether err means that a request got no answer, as opposed to being denied.
func IsUnavailable(err error) bool {
	_, isMarked := errors.AsType[unavailable](err)
	return isMarked || exc.IsType(err, exc.Disconnected) || exc.IsType(err, exc.Overloaded) || errors.Is(err, context.DeadlineExceeded)
}
