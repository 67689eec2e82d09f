package transport

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
)

// Config is common to all networks. It is copied: changes after the call have no effect.
type Config struct {
	// Name is sent to peers for their logs and traces. It has no other effect, and may be empty.
	Name string

	// Features to offer; 0 means AllFeatures.
	Features Features

	// Epoch must grow with each start of the vat; 0 means the time of the call in nanoseconds since
	// 1970 (in memory: how often the vat of this name has been started). See NextEpoch for a clock that may be
	// set back.
	Epoch uint64

	// Limits on what peers may do; zero fields mean the defaults: see DefaultLimits.
	Limits Limits

	// Admit decides about each peer, whichever side dials: before we dial it, and when it has
	// dialed us and proven its identity (in plain mode: claimed it). An error refuses the
	// connection; the peer gets its text and its vat.ErrorCode, but no other details. Admit may wait,
	// within ctx. Meanwhile the connection needs a slot of Limits.MaxHandshakes. Admit is called
	// concurrently. nil admits every peer.
	Admit func(ctx context.Context, peer VatID) error

	// Ticket returns what this vat shows to a peer that it dials, or nil. The Admit of the peer finds it with GuestOf. A ticket is sent over
	// TLS only, when the peer has proven its id, and may have up to 1 KiB. nil means no tickets.
	Ticket func(peer VatID) []byte

	// KnownAddress reports whether the address probably belongs to a peer that Admit admits. Half of
	// the slots of Limits.MaxHandshakes are kept for such addresses. It is called for each connection
	// that is accepted, and must not block. nil means that no address is known.
	KnownAddress func(netip.Addr) bool

	// Wrap is applied to each connection after the hellos, dialed or accepted; nil means none.
	// Handshakes run it concurrently.
	Wrap func(Conn) Conn

	// Logger gets the refusals of peers. nil means slog.Default.
	Logger *slog.Logger
}

// withDefaults checks c and returns it with its zero fields filled in. epoch replaces an Epoch of
// 0.
func (c Config) withDefaults(epoch uint64) (Config, error) {
	if err := checkName(c.Name); err != nil {
		return Config{}, fmt.Errorf("transport: Config.Name: %w", err)
	}
	c.Features = cmp.Or(c.Features, AllFeatures)
	c.Epoch = cmp.Or(c.Epoch, epoch)
	c.Limits = c.Limits.withDefaults()
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.Wrap == nil {
		c.Wrap = func(conn Conn) Conn { return conn }
	}
	return c, nil
}

// hello returns the hello of a vat with this configuration.
func (c Config) hello(id VatID) Hello {
	return Hello{ID: id, Name: c.Name, Features: c.Features, Epoch: c.Epoch}
}
