package vatwork

import (
	"errors"
	"net"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// ServeTwoParty serves x to clients that speak plain Cap'n Proto RPC, such as pycapnp and the C++ library:
//
//	err := vatwork.ServeTwoParty(node, l, vatwork.Find[greeting.Greeter](node, "greeter"))
//
// x is their bootstrap capability. They get nothing else, except for the references that its methods return or pass to
// their callbacks. x can be any reference: a local object, or the result of [Find], saved.At or saved.Live.
//
// The clients are unauthenticated, so l controls who may connect: use Unix socket permissions, or client certificates
// with tls.NewListener.
//
// ServeTwoParty takes ownership of l. It returns nil when l or the node is closed, and otherwise the error that stopped
// it. Connected clients keep their references. The caller still owns x.
func ServeTwoParty[C ref.Kind](n *Node, l net.Listener, x C) error {
	c := vat.ToClient(n.vat, x)
	defer c.Release()
	if !c.IsValid() {
		l.Close()
		return errors.New("vatwork: ServeTwoParty: the reference is null")
	}
	served := c.WeakRef()
	return n.vat.ServeTwoPartyWith(l, vat.TwoPartyOptions{BootstrapFor: func(transport.VatID) capnp.Client {
		c, _ := served.AddRef() // null for a client that asks after the listener has closed
		return c
	}})
}

var errNoTwoPartyOffer = errors.New("this node offers no object on this connection: use vatwork.ServeTwoParty")

// bootstrapFor returns the vat's bootstrap capability, the directory of names. A peer without an identity gets here only
// if the program has used Vat.ServeTwoParty or Vat.DialTwoParty, and gets nothing.
func (n *Node) bootstrapFor(peer transport.VatID) capnp.Client {
	if peer.IsTwoParty() {
		n.log.Warn("a two-party peer has asked for the bootstrap capability", "peer", peer, "err", errNoTwoPartyOffer)
		return capnp.ErrorClient(errNoTwoPartyOffer)
	}
	return n.directoryFor(peer)
}
