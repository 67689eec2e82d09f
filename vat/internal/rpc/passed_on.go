package rpc

import (
	"slices"
	"strings"

	"github.com/vatwork/vatwork/internal/base/errcode"
)

// A code describes the caller's own call and reference, or is absent. Otherwise a holder would forget a valid link because the
// method behind it has used a revoked one.

// placePrefix begins the detail that names the vat at which a tail call has failed. The caller knows only the vat that has made that
// call. The detail is a private mark that matches no text, so strangers don't get it.
const placePrefix = "\x00failed at "

// PassesOn reports whether d still holds for the caller of a method that has got it from a call of its own. A tail call has the
// idempotency key and the stream of its method.
func (d Detail) PassesOn(isOfTail bool) bool {
	switch {
	case isPlace(d):
		return isOfTail
	case d.ID != errcode.CodeID:
		return true
	}
	switch d.Data {
	case errcode.Gone, errcode.Revoked, errcode.Forbidden, errcode.Stopped:
		return false
	case errcode.KeyReused, errcode.KeyOutcomeLost, errcode.StreamMoved:
		return isOfTail
	}
	return true
}

// PassedOn returns e without the details that don't pass on.
func (e *Exception) PassedOn(isOfTail bool) *Exception {
	hides := func(d Detail) bool { return !d.PassesOn(isOfTail) }
	if !slices.ContainsFunc(e.Details, hides) {
		return e
	}
	passed := *e
	passed.Details = append([]Detail{}, slices.DeleteFunc(slices.Clone(e.Details), hides)...) // With nil, readers would ask the cause.
	if e.Is(errcode.Code(errcode.Stopped)) {
		passed.Details = append(passed.Details, Detail{ID: errcode.TransientID})
	}
	if e.Cause != nil {
		passed.Cause = &hidingError{e.Cause, hides}
	}
	return &passed
}

// FailedAt returns e, the exception of a tail call, with the name of the vat that has sent it, unless it has one.
func (e *Exception) FailedAt(name string) *Exception {
	if name == "" || e.Place() != "" {
		return e
	}
	placed := *e
	placed.Details = append(slices.Clip(e.Details), Detail{errcode.PrivateID, placePrefix + name})
	return &placed
}

// Place returns the argument of FailedAt, or "".
func (e *Exception) Place() string {
	if i := slices.IndexFunc(e.Details, isPlace); i >= 0 {
		return strings.TrimPrefix(e.Details[i].Data, placePrefix)
	}
	return ""
}

func isPlace(d Detail) bool {
	return d.ID == errcode.PrivateID && strings.HasPrefix(d.Data, placePrefix)
}
