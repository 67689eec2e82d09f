package transport

import (
	"net"
	"strings"

	"github.com/vatwork/vatwork/internal/base/twoparty"
	"github.com/vatwork/vatwork/transport/internal/frames"
	"github.com/vatwork/vatwork/transport/internal/quick"
)

// TwoPartyConn makes the Conn for a peer of vat.Vat.ServeTwoParty or DialTwoParty. Only the runtime can create such a
// peer. Both sides send messages of rpc.capnp in the standard stream framing from the first byte, without a hello.
//
// The Conn's Peer has no features. Its ID, such as "plain:two-party/7@127.0.0.1:4711", is unique among connections and
// vats; use it only for logs and Vat.EndSession. The peer is unauthenticated, so it cannot be dialed, and other vats
// cannot be introduced to it.
//
// The Conn owns the peer's socket, and sets no timeout for a TLS handshake. If the socket has no CloseWrite, the Conn's
// CloseWrite does nothing. Only cfg.Limits and cfg.Wrap are used.
func TwoPartyConn(peer twoparty.Peer, cfg Config) Conn {
	rw, limits := peer.Socket(), cfg.Limits.withDefaults()
	keepAlive(rw, limits.KeepAlive)
	s, ok := rw.(stream)
	if !ok {
		s = wholeConn{rw}
	}
	if sock, ok := rw.(socket); ok {
		s = quick.New(sock)
	}
	c := Conn(&streamConn{
		peer:   Hello{ID: VatID(peer.ID())},
		remote: rw.RemoteAddr().Network() + "!" + rw.RemoteAddr().String(),
		limits: limits,
		stream: s,
		in:     frames.NewReader(s, limits.ofFrames()),
		out:    frames.Writer{To: s},
	})
	if cfg.Wrap != nil {
		c = cfg.Wrap(c)
	}
	return c
}

// IsTwoParty reports whether id was generated for a two-party connection. No vat has such an ID.
func (id VatID) IsTwoParty() bool { return strings.HasPrefix(string(id), twoparty.IDPrefix) }

// wholeConn is a connection whose directions end together, such as a net.Pipe.
type wholeConn struct{ net.Conn }

func (wholeConn) CloseWrite() error { return nil }
