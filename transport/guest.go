package transport

import (
	"context"

	"github.com/vatwork/vatwork/internal/base/budget"
	"github.com/vatwork/vatwork/internal/base/clientmark"
)

// A Guest is a connection whose peer presented a ticket (see Config.Ticket) or was introduced (see AsGuest).
type Guest struct {
	Ticket []byte
	// Connected is canceled when the connection is closed or refused.
	Connected context.Context
	// Close closes the connection.
	Close func() error
	// Group is set by a node's Admit. Guests in one group count as one peer for vat.Limits.PeerBytes.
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
	if conn.peer.dialsOnly {
		ctx = clientmark.WithDialsOnly(ctx)
	}
	if conn.peer.ticket != "" {
		AsGuest(ctx).Ticket = []byte(conn.peer.ticket)
		conn.peer.ticket = "" // Hellos get into traces.
	}
	return ctx
}

// AsGuest is like GuestOf, but also returns a connection without a ticket. It returns nil for outgoing connections.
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

// WithIntroduction returns a context for Network.Dial that tells the peer that this vat is accepting a handoff.
func WithIntroduction(ctx context.Context) context.Context {
	return context.WithValue(ctx, introducedKey{}, true)
}

// ClaimsIntroduction reports whether the peer dialed with WithIntroduction. The claim is only a reason to wait for the
// introducer's message; see vat.Vat.IntroducersOf. ctx must come from Config.Admit.
func ClaimsIntroduction(ctx context.Context) bool {
	conn, ok := ctx.Value(connKey{}).(*streamConn)
	return ok && conn.peer.introduced
}

// GuestOf returns the connection being admitted, or nil if its peer presented no ticket. ctx must come from
// Config.Admit.
func GuestOf(ctx context.Context) *Guest {
	if conn, ok := ctx.Value(connKey{}).(*streamConn); ok && conn.guest != nil && conn.guest.Ticket != nil {
		return conn.guest
	}
	return nil
}
