package transport

import (
	"fmt"
	"net"
	"strings"
	"sync/atomic"

	"github.com/vatwork/vatwork/transport/internal/quick"
)

// twoPartyPrefix begins the ids that TwoParty makes up for peers that have none. Names of plain
// vats have no "/", so no vat can have such an id, and no peer can send it.
const twoPartyPrefix = plainPrefix + "two-party/"

var twoPartySerial atomic.Uint64

// TwoParty makes a Conn for a peer that knows nothing of vat networks, such as go-capnp's package
// rpc, or the TwoPartyVatNetwork of the C++ library. Both sides send messages of rpc.capnp in the
// standard stream framing from the first byte, without a hello.
//
// The Conn's Peer has no features. Its ID, such as "plain:two-party/7@127.0.0.1:4711", is unique among connections and
// vats; use it only for logs and Vat.EndSession. The peer is unauthenticated, so it cannot be dialed, and other vats
// cannot be introduced to it.
//
// TwoParty takes ownership of rw. Complete any TLS handshake first, because TwoParty sets no timeout. If rw has no
// CloseWrite, the Conn's CloseWrite does nothing. TwoParty uses only cfg.Limits and cfg.Wrap.
//
// Deprecated: It is exported only for Vatwork's own packages.
func TwoParty(rw net.Conn, cfg Config) Conn {
	limits := cfg.Limits.withDefaults()
	keepAlive(rw, limits.KeepAlive)
	s, ok := rw.(stream)
	if !ok {
		s = wholeConn{rw}
	}
	if sock, ok := rw.(socket); ok {
		s = quick.New(sock)
	}
	c := Conn(&streamConn{
		peer:   Hello{ID: twoPartyID(rw.RemoteAddr())},
		remote: rw.RemoteAddr().Network() + "!" + rw.RemoteAddr().String(),
		stream: s,
		in:     newFrameReader(s, limits),
		out:    frameWriter{w: s},
	})
	if cfg.Wrap != nil {
		c = cfg.Wrap(c)
	}
	return c
}

// IsTwoParty reports whether TwoParty generated id for a connection. No vat has such an ID.
func (id VatID) IsTwoParty() bool { return strings.HasPrefix(string(id), twoPartyPrefix) }

// twoPartyID returns an id with a new number and the printable characters of the address.
func twoPartyID(addr net.Addr) VatID {
	visible := strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return '_'
		}
		return r
	}, addr.String())
	id := fmt.Sprintf("%s%d@%s", twoPartyPrefix, twoPartySerial.Add(1), visible)
	id = strings.TrimRight(id, "@") // The client of a Unix socket has the address "" or "@".
	return VatID(id[:min(len(id), len(plainPrefix)+MaxNameBytes)])
}

// wholeConn is a connection whose directions end together, such as a net.Pipe.
type wholeConn struct{ net.Conn }

func (wholeConn) CloseWrite() error { return nil }
