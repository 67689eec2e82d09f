package errcode

import (
	"errors"
	"fmt"

	"capnproto.org/go/capnp/v3/exc"
)

// Annotate wraps err as "prefix: err", and keeps the type of the first exception in it. Use it instead of fmt.Errorf for a call's
// error: exc.TypeOf doesn't unwrap, and would report the result as failed.
func Annotate(prefix string, err error) error {
	if e, ok := errors.AsType[*exc.Exception](err); ok && e.Type != exc.Failed {
		return &exc.Exception{Type: e.Type, Prefix: prefix, Cause: err}
	}
	return fmt.Errorf("%s: %w", prefix, err)
}
