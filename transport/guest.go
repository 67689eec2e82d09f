package transport

import (
	"context"

	"github.com/vatwork/vatwork/internal/limit/budget"
)

// A Guest is a connection whose peer has shown a ticket (see Config.Ticket), or was introduced (see AsGuest).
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
	ctx = context.WithValue(ctx, connKey{}, conn)
	if conn.peer.ticket != "" {
		AsGuest(ctx).Ticket = []byte(conn.peer.ticket)
		conn.peer.ticket = "" // Hellos get into traces.
	}
	return ctx
}

// AsGuest is like GuestOf, but also returns a connection without a ticket. It returns nil if this vat is the one that dials.
func AsGuest(ctx context.Context) *Guest {
	conn, ok := ctx.Value(connKey{}).(*streamConn)
	if !ok {
		return nil
	}
	if conn.guest == nil {
		conn.guest = &Guest{Close: conn.Close}
		conn.guest.Connected, conn.guest.disconnect = context.WithCancel(context.Background())
	}
	return conn.guest
}

type introducedKey struct{}

// WithIntroduction returns a context for Network.Dial that tells the peer that this vat comes to pick up a reference.
func WithIntroduction(ctx context.Context) context.Context {
	return context.WithValue(ctx, introducedKey{}, true)
}

// ClaimsIntroduction reports whether the peer that Config.Admit has to decide about has dialed with WithIntroduction. The claim is
// only a reason to wait for the introducer's message: see vat.Vat.IntroducersOf. ctx is the context of Admit.
func ClaimsIntroduction(ctx context.Context) bool {
	conn, ok := ctx.Value(connKey{}).(*streamConn)
	return ok && conn.peer.introduced
}

// GuestOf returns the connection that Config.Admit has to decide about, or nil if its peer has shown no ticket. ctx is the context of
// Admit.
func GuestOf(ctx context.Context) *Guest {
	if conn, ok := ctx.Value(connKey{}).(*streamConn); ok && conn.guest != nil && conn.guest.Ticket != nil {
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
