package gocapnp

import (
	"errors"
	"math"

	"capnproto.org/go/capnp/v3"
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

// returnTo returns results, or err, to go-capnp, for a call that it has forwarded. It copies the results.
func returnTo(to capnp.Returner, results capnp.Ptr, err error) {
	if err == nil && results.IsValid() {
		from := results.Struct()
		var s capnp.Struct
		if s, err = to.AllocResults(from.Size()); err == nil {
			err = s.CopyFrom(from)
			s.Message().ResetReadLimit(math.MaxUint64) // as for results that a vat delivers
		}
	}
	to.PrepareReturn(err)
	to.Return()
	to.ReleaseResults()
}
