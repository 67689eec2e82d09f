package admitctx

import (
	"context"
	"io"

	"github.com/vatwork/vatwork/internal/base/budget"
)

// A Guest is a connection whose peer presented a ticket (see transport.Config.Ticket) or was introduced (see AsGuest).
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

// A Conn is an accepted connection. Only its Admit may change it.
type Conn struct {
	io.Closer
	IsIntroduced bool   // the peer has dialed with WithIntroduction
	Guest        *Guest // nil unless the peer has shown a ticket, or AsGuest was called
}

// Disconnect cancels the guest's Connected, if c is a guest.
func (c *Conn) Disconnect() {
	if c.Guest != nil {
		c.Guest.disconnect()
	}
}

type connKey struct{}

// WithConn returns the context in which Admit decides about conn.
func WithConn(ctx context.Context, conn *Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

// AsGuest is like GuestOf, but also returns a connection without a ticket. It returns nil for outgoing connections.
func AsGuest(ctx context.Context) *Guest {
	conn, ok := ctx.Value(connKey{}).(*Conn)
	if !ok {
		return nil
	}
	if conn.Guest == nil {
		conn.Guest = &Guest{Close: conn.Close}
		conn.Guest.Connected, conn.Guest.disconnect = context.WithCancel(context.Background())
	}
	return conn.Guest
}

type introducedKey struct{}

// WithIntroduction returns a context for Network.Dial that tells the peer that this vat is accepting a handoff.
func WithIntroduction(ctx context.Context) context.Context {
	return context.WithValue(ctx, introducedKey{}, true)
}

// HasIntroduction reports whether ctx comes from WithIntroduction.
func HasIntroduction(ctx context.Context) bool { return ctx.Value(introducedKey{}) != nil }

// ClaimsIntroduction reports whether the peer dialed with WithIntroduction. The claim is only a reason to wait for the
// introducer's message; see vat.Vat.IntroducersOf. ctx must come from Admit.
func ClaimsIntroduction(ctx context.Context) bool {
	conn, ok := ctx.Value(connKey{}).(*Conn)
	return ok && conn.IsIntroduced
}

// GuestOf returns the connection being admitted, or nil if its peer presented no ticket. ctx must come from Admit.
func GuestOf(ctx context.Context) *Guest {
	if conn, ok := ctx.Value(connKey{}).(*Conn); ok && conn.Guest != nil && conn.Guest.Ticket != nil {
		return conn.Guest
	}
	return nil
}
