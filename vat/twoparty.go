package vat

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/peers"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/ref"
)

// ServeTwoParty serves two-party peers, such as programs using the C++ library or go-capnp's own rpc package. Each
// connection that l accepts gets the bootstrap capability of v. ServeTwoParty takes ownership of l. It returns nil when
// l or v is closed, and otherwise the error that stopped it. Its sessions stay open.
//
// l decides who may connect: use the permissions of a Unix socket, or client certificates with
// tls.NewListener. Limits.TwoParty bounds how many peers are connected.
//
// A node's vat offers such peers nothing: use vatwork.ServeTwoParty.
//
// # Streams
//
// docs/interop.md describes the streams of such peers. They have these further limits:
//   - After a failed stream, a client gets a working reference by releasing its own and asking for it again. It has to
//     reconnect only if a proxying node lacks the schema.
//   - The items that go-capnp's client cancels still run.
//   - All clients of an actor share its mailbox, and a count that you set with [Admitting] applies, too. Through a proxying node without
//     the schema, a client can have about 14,000 items in flight.
//   - If a name moves during a stream, only the items go on, and the client's other calls fail.
//   - A durable object commits each item before it begins its next call, so send it few, large items.
//   - Other calls wait behind the queued items, and a graceful stop can need all of its time for them.
func (v *Vat) ServeTwoParty(l net.Listener) error { return v.ServeTwoPartyWith(l, TwoPartyOptions{}) }

// TwoPartyOptions apply to the peers of one listener: see [Vat.ServeTwoPartyWith].
type TwoPartyOptions struct {
	// OfferFor returns the object that a peer gets instead of the vat's bootstrap capability, as Config.OfferFor does. It must
	// not block or call the vat. nil means the vat's bootstrap capability.
	OfferFor func(peer transport.VatID) ref.Object

	// BootstrapFor takes the place of OfferFor for capnpc-go code. The vat takes ownership of the client.
	BootstrapFor func(peer transport.VatID) capnp.Client

	// Trusted gives the peers the full text of errors, and a few slots beyond Limits.TwoParty and Limits.Sessions.
	// Otherwise a vat in a cluster removes internal details from errors, as it does for all non-members. For
	// [Caller] in other vats, their calls count as calls of this vat.
	Trusted bool
}

// ServeTwoPartyWith is like ServeTwoParty, for a vat whose listeners serve different objects.
func (v *Vat) ServeTwoPartyWith(l net.Listener, o TwoPartyOptions) error {
	gocapnp.InspectServers()
	terms := peers.Listener{IsTrusted: o.Trusted}
	if o.OfferFor != nil {
		terms.Offer = v.offerFor(o.OfferFor)
	} else if o.BootstrapFor != nil {
		terms.Offer = func(peer transport.VatID) graph.Destination { return v.k.Local.Offer(o.BootstrapFor, peer) }
	}
	return v.k.Peers.ServeTwoParty(l, terms)
}

// DialTwoParty connects to a two-party peer, and returns its bootstrap capability. network and address are as for
// net.Dial: "tcp" or "unix". ctx bounds the dialing only. The caller must release the client.
//
// The connection is closed when all capabilities that came over it are released. "tcp" is neither
// encrypted nor authenticated: see DialTwoPartyTLS.
//
// Some servers never answer a canceled call, which then counts against Limits.Questions. If only such calls remain, the
// vat closes the connection after Limits.Idle.
func (v *Vat) DialTwoParty(ctx context.Context, network, address string) (capnp.Client, error) {
	return v.DialTwoPartyTLS(ctx, network, address, nil)
}

// DialTwoPartyTLS is like DialTwoParty, over TLS. cfg holds the certificates to trust and present. If its ServerName is
// empty, it is taken from address. ctx bounds the handshake, too.
func (v *Vat) DialTwoPartyTLS(ctx context.Context, network, address string, cfg *tls.Config) (capnp.Client, error) {
	return v.client(v.k.Peers.DialTwoParty(ctx, network, address, cfg))
}

// AttachTwoParty is like DialTwoParty, for an existing connection. It takes ownership of conn, even if it fails.
func (v *Vat) AttachTwoParty(conn net.Conn) (capnp.Client, error) {
	return v.client(v.k.Peers.AttachTwoParty(v.ctx, conn))
}

// logTwoPartyRefusal logs, in a turn, that a two-party peer's call was refused for load. Such clients often ignore results.
func (v *Vat) logTwoPartyRefusal(peer rpc.VatID, why *rpc.Exception) {
	if attrs, ok := v.twoPartyRefusals.Allow(1, time.Minute, "peer", peer, "limit", why.Reason); ok {
		v.log.Warn("a two-party peer's call was refused as overloaded", append(attrs, "remedy",
			"have the client keep fewer calls in flight, or raise the limit with vat.Admitting or Config.Limits; "+
				"for a streaming method, add its schema to Config.Schemas, here and at the object's host")...)
	}
}
