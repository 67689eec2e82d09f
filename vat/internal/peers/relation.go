package peers

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/base/clientmark"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// locate records what the peer is to this vat, and its addresses for later handoffs: those in the directory, or else those in its Hello.
func (p *peer) locate(c transport.Conn, listed []string) {
	announced := c.Peer().Addrs()
	near := slices.DeleteFunc(slices.Clone(announced), func(a string) bool { return !isNear(a) })
	p.isNear = isNear(c.RemoteAddr())
	p.session.SetRemoteAddr(tcpAddr(c.RemoteAddr()))
	p.session.Clock = session.PeerClock{Stamp: c.Peer().Clock(), At: time.Now()}
	p.session.SetRefusesGuests(c.Peer().RefusesIntroduced)
	p.session.Locate(listed, slices.DeleteFunc(announced, isNear), near, p.isNear)
	if len(listed) > 0 || transport.VatID(p.id).IsTwoParty() || !isClient(c.Local().Addrs()) {
		return
	}
	p.all.isClient = true
	_, knowsMembers := p.all.cfg.Directory.(namer)
	switch {
	case isClient(c.Peer().Addrs()):
		p.session.SetRelation(session.FellowClient)
	case knowsMembers: // A listening client may have yet to confirm the peer.
		p.locateAgain()
	case p.state == connDialed: // Any other client can't tell nodes from the other vats that it has chosen to call.
		p.session.SetRelation(session.Gateway)
	}
}

// locateAgain looks the peer up in a cluster's directory, in a turn. A member can connect before that knows it, and only
// nodes are believed about the callers of what they pass on. Other directories may block.
func (p *peer) locateAgain() {
	if _, isCluster := p.all.cfg.Directory.(namer); !isCluster {
		return
	}
	if listed := p.all.addressesOf(p.id); len(listed) > 0 {
		p.session.Locate(listed, nil, nil, p.isNear)
	} else if p.all.IsMember(p.id) && isClient(p.conn.local.Addrs()) {
		p.session.SetRelation(session.Gateway)
	}
}

// isClient reports whether a vat with these addresses listens nowhere, or is a client that listens.
func isClient(addresses []string) bool { return len(addresses) == 0 || clientmark.Is(addresses[0]) }

// isNear reports whether only vats on one machine can reach an address: it is a Unix socket, or a loopback address of TCP.
func isNear(address string) bool {
	return strings.HasPrefix(address, "unix!") || tcpAddr(address).Addr().IsLoopback()
}

// tcpAddr parses "tcp!IP:port". It returns the zero value for any other address.
func tcpAddr(address string) netip.AddrPort {
	rest, isTCP := strings.CutPrefix(address, "tcp!")
	at, err := netip.ParseAddrPort(rest)
	if !isTCP || err != nil {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}
