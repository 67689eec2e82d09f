package webserver

import (
	"context"
	"net"

	"github.com/vatwork/vatwork/internal/base/handshakes"
	"github.com/vatwork/vatwork/internal/base/osutil"
)

// MaxConns is lower if the process may open few files.
const MaxConns = 256 // connections to each of a node's HTTP servers; beyond: a new one replaces the oldest one from the busiest address

// A listener limits the connections of a web server, so that enough file descriptors are left for the vat. Beyond the limit, a new
// connection replaces the oldest one from the busiest address.
type listener struct {
	net.Listener
	conns *handshakes.Queue
	ctx   context.Context // ends with the server
}

func newListener(ctx context.Context, l net.Listener) *listener {
	most := int(max(1, min(MaxConns, osutil.MaxFiles()/8)))
	return &listener{l, handshakes.NewQueue(most), ctx}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if slot := l.conns.Enter(l.ctx, handshakes.SourceOf(c.RemoteAddr(), nil), func() { c.Close() }); slot != nil {
			return &conn{c, func() { l.conns.Leave(slot) }}, nil
		}
		c.Close() // The server is about to close its listener.
	}
}

// A conn frees its slot when it is closed.
type conn struct {
	net.Conn
	leave func()
}

func (c *conn) Close() error {
	c.leave()
	return c.Conn.Close()
}
