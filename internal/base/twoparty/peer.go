package twoparty

import (
	"fmt"
	"net"
	"strings"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/base/vatid"
)

// IDPrefix begins the ID of each Peer. Names of plain vats have no "/", so no vat can have such an ID, and no peer can
// send it.
const IDPrefix = vatid.PlainPrefix + "two-party/"

var serial atomic.Uint64

// A Peer is the other end of a socket. It sends no hello, so it gets a generated ID.
type Peer struct {
	socket net.Conn
	id     string
}

// NewPeer returns a peer with a new ID, for transport.TwoPartyConn.
func NewPeer(socket net.Conn) Peer { return Peer{socket, newID(socket.RemoteAddr())} }

func (p Peer) Socket() net.Conn { return p.socket }
func (p Peer) ID() string       { return p.id }

// newID returns an id with a new number and the printable characters of the address.
func newID(addr net.Addr) string {
	visible := strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return '_'
		}
		return r
	}, addr.String())
	id := fmt.Sprintf("%s%d@%s", IDPrefix, serial.Add(1), visible)
	id = strings.TrimRight(id, "@") // The client of a Unix socket has the address "" or "@".
	return id[:min(len(id), len(vatid.PlainPrefix)+vatid.MaxNameBytes)]
}
