package link

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/follow"
	"github.com/vatwork/vatwork/internal/node/guests"
	"github.com/vatwork/vatwork/internal/node/membership"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// A guest is a program that gets into a node by a URI alone. Its ticket has the digest, and not the secret: a node that the URI names may
// have left the cluster since.

// ticketOf returns the ticket for a URI, or why that is malformed.
func ticketOf(uri string) ([]byte, error) {
	if storeapi.IsGrantLink(uri) {
		l, err := parseGrant(uri)
		return guests.Ticket(storeapi.GrantsName, string(l.token.Bytes())), err
	}
	key, s, err := Parse(uri)
	return guests.Ticket(Published(key), string(s.Digest())), err
}

// Dial connects to the nodes that a URI names, as a guest, and returns a live reference. The caller must release it, and close the client.
func Dial(ctx context.Context, uri string, cfg vatwork.ClientConfig) (ref.Ref, *vatwork.Client, error) {
	ticket, err := ticketOf(uri)
	if err != nil {
		return ref.Ref{}, nil, err
	}
	if len(cfg.Nodes) == 0 {
		cfg.Nodes = DialNodes(uri)
	}
	if len(cfg.Nodes) == 0 {
		return ref.Ref{}, nil, storeapi.Refuse(storeapi.InvalidArgument, "saved: the URI names no node to connect to: it was cut off after its secret, or its host gave none in Options.Nodes")
	}
	cfg.Ticket = ticket
	client, err := vatwork.Dial(ctx, cfg)
	if err != nil {
		return ref.Ref{}, nil, explainDial(err)
	}
	kernel.Attached[admission](client.Vat()).CompareAndSwap(nil, &admission{ticket: ticket})
	object := Live(client, uri)
	if err := names.Ready(ctx, object); err != nil {
		object.Release()
		return ref.Ref{}, nil, errors.Join(fmt.Errorf("saved: %w", err), client.Close())
	}
	return object, client, nil
}

// An admission tracks the ticket of a client from Dial. It holds no references, so it can stay in the vat's parts.
type admission struct {
	ticket []byte

	// gone is set once a node has refused the ticket for good. Not every user of the directory acts on a refusal, and the
	// next one would ask another node, which may never answer.
	gone atomic.Pointer[error]
}

var errTicketGone = exception.Failed("saved: the link with which the client has connected was revoked, or has expired: pass this link to Dial")

// directoryFor returns the directory for a live reference to uri. A guest's ends the reference once the guest's ticket is
// gone. Otherwise its calls would wait for a node that admits it.
func directoryFor(at vatwork.Finder, uri string) func() names.Directory {
	a := kernel.Attached[admission](at.Vat()).Load()
	if a == nil {
		return at.Directory
	}
	return func() names.Directory {
		d, err := a.directory(at)
		if err == nil {
			return d
		}
		return kernel.As[names.Directory](at.Vat(), ref.Broken(&follow.Final{Err: a.errorFor(uri, err)}))
	}
}

// errorFor returns the error for uri after the ticket was refused with gone.
func (a *admission) errorFor(uri string, gone error) error {
	if ticket, _ := ticketOf(uri); !bytes.Equal(ticket, a.ticket) { // This link may still be valid.
		return errTicketGone
	}
	return gone
}

// ExplainRestore makes the error of restoring uri final if at is a guest whose ticket is gone. err may be nil.
func ExplainRestore(at vatwork.Finder, uri string, err error) error {
	a := kernel.Attached[admission](at.Vat()).Load()
	if a == nil || !errcode.IsUnavailable(err) {
		return err
	}
	if gone := goneIn(err); gone != nil {
		a.gone.Store(&gone)
	}
	if gone := a.gone.Load(); gone != nil {
		return a.errorFor(uri, *gone)
	}
	return err
}

// directory returns the client's directory, or an error with the code Gone.
func (a *admission) directory(client vatwork.Finder) (names.Directory, error) {
	if gone := a.gone.Load(); gone != nil {
		return names.Directory{}, *gone
	}
	d := client.Directory()
	ctx, cancel := context.WithTimeout(client.Vat().Context(), Patience)
	defer cancel()
	if gone := goneIn(membership.Identify(ctx, d)); gone != nil {
		d.Release()
		a.gone.Store(&gone)
		return names.Directory{}, gone
	}
	return d, nil
}

// goneIn returns an error with the code Gone if a node has refused the ticket because its reference is gone, and otherwise nil.
func goneIn(err error) error {
	switch {
	case errors.Is(err, RefusedUnknown):
		return ErrNone
	case errors.Is(err, RefusedExpired):
		return ErrExpired
	}
	return nil
}

// explainDial returns the error of vatwork.Dial for somebody who has only a URI: with the reason of a refusal, and what to do about it.
func explainDial(err error) error {
	if gone := goneIn(err); gone != nil {
		return gone
	}
	reason, isRefused := errcode.WhyNotAdmitted(err.Error())
	switch {
	case !isRefused || strings.Contains(reason, "\n"): // With several nodes, the error has a line for each.
		return err
	case errors.Is(err, refusedVat):
		return errcode.Failed(fmt.Errorf("saved: %s: connect with the key of one of its recipients", reason), errcode.Code(refusedVat))
	}
	return exception.Disconnected("saved: the node refuses: %s", reason)
}
