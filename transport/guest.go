package transport

import (
	"context"

	"github.com/vatwork/vatwork/internal/limit/budget"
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

	disconnect context.CancelFunc // ends Connected
}

// end ends Connected, unless g is nil.
func (g *Guest) end() {
	if g != nil {
		g.disconnect()
	}
}

type connKey struct{}

// forAdmit returns the context in which Config.Admit decides about an accepted connection. If the peer has shown a ticket, it makes
// the connection a guest.
func forAdmit(ctx context.Context, conn *streamConn) context.Context {
	if conn.peer.ticket != "" {
		conn.guest = &Guest{Ticket: []byte(conn.peer.ticket), Close: conn.Close}
		conn.guest.Connected, conn.guest.disconnect = context.WithCancel(context.Background())
		conn.peer.ticket = "" // Hellos get into traces.
	}
	return context.WithValue(ctx, connKey{}, conn)
}

// GuestOf returns the connection that Config.Admit has to decide about, or nil if its peer has shown no ticket. ctx is the context of
// Admit.
func GuestOf(ctx context.Context) *Guest {
	if conn, ok := ctx.Value(connKey{}).(*streamConn); ok {
		return conn.guest
	}
	return nil
}

// DialsOnly reports whether the peer that Config.Admit has to decide about says that it listens nowhere. ctx is the context of Admit.
//
// Not for programs: it is exported for the other packages of Vatwork.
func DialsOnly(ctx context.Context) bool {
	conn, ok := ctx.Value(connKey{}).(*streamConn)
	return ok && conn.peer.dialsOnly
}
