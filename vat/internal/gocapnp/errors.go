package gocapnp

import (
	"errors"

	"capnproto.org/go/capnp/v3/exc"
)

// WithoutMethod returns the error of a call without the name of the method, which go-capnp puts before
// the text. Functions that make the call for their caller need it.
func WithoutMethod(err error) error {
	if cause := errors.Unwrap(errors.Unwrap(err)); cause != nil {
		return &exc.Exception{Type: exc.TypeOf(err), Cause: cause}
	}
	return err
}
