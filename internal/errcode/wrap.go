package errcode

import (
	"errors"
	"fmt"

	"capnproto.org/go/capnp/v3/exc"
)

// Wrapf is like fmt.Errorf, but the result has the type of the first exception that it wraps. Use it to add text to a call's
// error: exc.TypeOf doesn't unwrap, and would report every such error as failed.
func Wrapf(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	if e, ok := errors.AsType[*exc.Exception](err); ok && e.Type != exc.Failed {
		return &exc.Exception{Type: e.Type, Cause: err}
	}
	return err
}
