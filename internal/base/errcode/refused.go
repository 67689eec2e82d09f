package errcode

import "capnproto.org/go/capnp/v3/exc"

// Refused marks the error of a wrapper around a method that returns without having called the method. If the wrapper's
// caller, the engine, gets it unchanged, the call fails with the code NotRun.
func Refused(err error) error { return &exc.Exception{Type: exc.TypeOf(err), Cause: refusal{err}} }

type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// CutRefused undoes Refused, and reports whether err was its result. It doesn't look into wrapped errors, because those may
// belong to other calls.
func CutRefused(err error) (_ error, isRefused bool) {
	if e, ok := err.(*exc.Exception); ok && e != nil {
		if r, ok := e.Cause.(refusal); ok {
			return r.error, true
		}
	}
	return err, false
}
