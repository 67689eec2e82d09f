package errcode

import (
	"capnproto.org/go/capnp/v3/exc"
)

// The texts of the codes that package vat exports. They are sent to other vats, so they must not change.
const (
	Panicked   = "the method panicked"
	Stopped    = "the actor has stopped"
	NoSuchName = "no such name"
)

// With adds a code to err without changing its text. The codes that err already has come first.
func With(err error, text string) error { return coded{err, code(text)} }

// Failed is like With, and returns an exception of the type failed.
func Failed(err error, text string) error {
	return &exc.Exception{Type: exc.Failed, Cause: With(err, text)}
}

type coded struct {
	error
	code code
}

func (c coded) Unwrap() []error { return []error{c.error, c.code} }

type code string

func (c code) Error() string                    { return string(c) }
func (c code) Detail() (id uint64, data []byte) { return CodeID, []byte(c) }

// Is matches the vat.ErrorCode with the same text.
func (c code) Is(target error) bool {
	other, ok := target.(interface{ Detail() (uint64, []byte) })
	if !ok {
		return false
	}
	id, data := other.Detail()
	return id == CodeID && string(data) == string(c)
}
