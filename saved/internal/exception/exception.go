package exception

import (
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/errcode"
)

// Failed returns an error that makes retries useless.
func Failed(format string, args ...any) error {
	return &exc.Exception{Type: exc.Failed, Cause: errcode.Errorf(format, args...)}
}

// Disconnected returns an error that makes callers try again.
func Disconnected(format string, args ...any) error {
	return &exc.Exception{Type: exc.Disconnected, Cause: errcode.Errorf(format, args...)}
}

// Unread returns the error of a call that needs an unreadable entry. Callers try again.
func Unread(what string, err error) error {
	return Disconnected("%s cannot be read: %w", what, errcode.Private(err))
}
