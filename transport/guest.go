package transport

import (
	"context"

	"github.com/vatwork/vatwork/internal/budget"
)

// A Guest is a connection whose peer has shown a ticket: see Config.Ticket.
type Guest struct {
	Ticket []byte
	// Connected ends when the connection is closed or refused.
	Connected context.Context
	// Close closes the connection.
	Close func() error
	// Group is set by the Admit of a node. Guests of one group count as one peer in vat.Limits.PeerBytes.
	Group *budget.Group
}

type guestKey struct{}

// GuestOf returns the connection that Config.Admit has to decide about, or nil if its peer has shown no ticket. ctx is the context of
// Admit.
func GuestOf(ctx context.Context) *Guest {
	guest, _ := ctx.Value(guestKey{}).(*Guest)
	return guest
}

// withGuest returns a context for GuestOf.
func withGuest(ctx context.Context, conn *streamConn) context.Context {
	if conn.peer.ticket == "" {
		return ctx
	}
	guest := &Guest{Ticket: []byte(conn.peer.ticket), Close: conn.Close}
	guest.Connected, conn.ended = context.WithCancel(context.Background())
	conn.guest, conn.peer.ticket = guest, "" // Hellos get into traces.
	return context.WithValue(ctx, guestKey{}, guest)
}

// helloFor returns the hello for a peer that this vat has dialed, and TLS has proven.
func (n *socketNetwork) helloFor(proven VatID) Hello {
	hello := n.local
	if n.cfg.Ticket != nil && proven != "" {
		hello.ticket = string(n.cfg.Ticket(proven))
	}
	return hello
}
