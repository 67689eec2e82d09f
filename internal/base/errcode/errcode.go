package errcode

import (
	"context"
	"errors"
	"os"

	"capnproto.org/go/capnp/v3/exc"
)

// The IDs of exception details, and the texts of the codes that package vat exports. They are sent to other vats, so they
// must not change.
const (
	// CodeID marks the detail that has the text of a Code. It is the only one that a refused stranger gets.
	CodeID = 0xe1c5a0d2f7b3946b

	// GaveUpID marks the error of an actor that has failed and will not restart, so that health checks can tell it from
	// that of an actor that was stopped on purpose.
	GaveUpID = 0xb7f04c1d93a6e258

	// PagesFullID marks the error of web.Limits.TotalBytes. It isn't a Code, because pages see only an error's first one.
	PagesFullID = 0x93d7c05e8b1f6a24

	// TimeoutID marks an error that is context.DeadlineExceeded.
	TimeoutID = 0xc4d81e6b2a97f035

	// AbortedID marks an error that wraps context.Canceled or os.ErrDeadlineExceeded. errors.Is doesn't find those in
	// other vats, where they would be mistaken for the caller's own.
	AbortedID = 0xd92f6a41c8e3b570

	// ReturnedID marks a disconnected error that the method of a one-way message has returned. It concerns something that the method
	// has called, and not the way to its object.
	ReturnedID = 0xa6e39b5d17c4f082

	// ReachedID marks the disconnected error of a call that has reached its durable object, which couldn't run it for the time being.
	// So the caller's reference isn't broken.
	ReachedID = 0xc4d81f7a2b6e9035

	// TransientID marks an error that has lost the code Stopped, because a method has passed it on. A retry may still succeed.
	TransientID = 0xe84b60d3a7c1f925

	Gone           = "the saved reference is gone"
	Revoked        = "the reference was revoked"
	Forbidden      = "the reference does not allow this call"
	KeyReused      = "the idempotency key was used with other arguments"
	KeyOutcomeLost = "an earlier call with this idempotency key has run and has no stored outcome"

	Panicked    = "the method panicked"
	Stopped     = "the actor has stopped"
	NoSuchName  = "no such name"
	StreamMoved = "the stream has moved"
)

// IsTimeout reports whether err itself, and not an error that it wraps, is marked with TimeoutID.
func IsTimeout(err error) bool { return err == context.DeadlineExceeded }

// IsAborted reports whether err, an error of this vat, is marked with AbortedID.
func IsAborted(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, os.ErrDeadlineExceeded)
}

// A Code is a vat.ErrorCode, for the packages that can't import that type or don't export their codes.
type Code string

func (c Code) Error() string                    { return string(c) }
func (c Code) Detail() (id uint64, data []byte) { return CodeID, []byte(c) }

// Is matches the vat.ErrorCode with the same text.
func (c Code) Is(target error) bool {
	other, ok := target.(interface{ Detail() (uint64, []byte) })
	if !ok {
		return false
	}
	id, data := other.Detail()
	return id == CodeID && string(data) == string(c)
}

// With adds a code to err without changing its text. The codes that err already has come first.
func With(err error, code Code) error { return coded{err, code} }

// Failed is like With, and returns an exception of the type failed.
func Failed(err error, code Code) error {
	return &exc.Exception{Type: exc.Failed, Cause: With(err, code)}
}

type coded struct {
	error
	code Code
}

func (c coded) Unwrap() []error { return []error{c.error, c.code} }

// WithDetail implements vat.WithDetail, for an err that is not nil.
func WithDetail(err error, id uint64, data []byte) error { return detailed{err, id, data} }

type detailed struct {
	error
	id   uint64
	data []byte
}

func (d detailed) Unwrap() error                    { return d.error }
func (d detailed) Detail() (id uint64, data []byte) { return d.id, d.data }
