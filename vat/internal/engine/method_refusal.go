package engine

import (
	"errors"

	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A Refusal is the error of vat.Refuse. It never leaves the call that it refuses, so no other method can pass it on.
type Refusal struct{ Reason error }

func (r *Refusal) Error() string { return r.Reason.Error() }
func (r *Refusal) Unwrap() error { return r.Reason }

// IsRefusal reports whether err has a Refusal.
func IsRefusal(err error) bool {
	_, is := errors.AsType[*Refusal](err)
	return is
}

// refuse returns the caller's error for a Refusal, and reports whether the call counts as not run. It doesn't if the method has results.
func (m *Incoming) refuse(err error) (_ error, isRefused bool) {
	e := fault.ExceptionOf(fault.PassedOn(err, false)).AfterRun()
	return fault.ErrorOf(&rpc.Exception{Type: rpc.Overloaded, Reason: e.Reason, Details: e.Details}), m.content == nil && m.ending != returnedEarly
}
