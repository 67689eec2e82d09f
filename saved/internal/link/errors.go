package link

import (
	"fmt"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// ErrClosed is the error of calls to a store that has closed.
var ErrClosed = exception.Disconnected("the store of saved references has closed")

// Gone is the code of errors that say that a reference was revoked, or has expired.
const Gone = storeapi.Gone

// The codes with which a store refuses a vat. A guest gets these in place of Gone, because a refusal also fails its calls on other references.
const (
	RefusedUnknown vat.ErrorCode = "there is no such saved reference: it was revoked, or has expired"
	RefusedExpired vat.ErrorCode = "the saved reference has expired"
	refusedVat                   = storeapi.NotForVat
)

func refusedFor(caller transport.VatID) error { return fmt.Errorf("%w %s", refusedVat, caller) }

// RefusedForNow refuses a guest whose ticket can't be checked. Only the node's log gets the cause.
func RefusedForNow(cause error) error {
	return fmt.Errorf("the link's object is unavailable, try again later: %w", errcode.Private(cause))
}

// The errors with the code Gone.
var (
	ErrNone    = gone(string(RefusedUnknown))
	ErrExpired = gone(string(RefusedExpired))
	ErrRevoked = gone("revoked")
)

// A goneError has the code Gone, and a text of its own.
type goneError string

func (e goneError) Error() string { return string(e) }
func (e goneError) Unwrap() error { return Gone }

func gone(text string) error { return &exc.Exception{Type: exc.Failed, Cause: goneError(text)} }
