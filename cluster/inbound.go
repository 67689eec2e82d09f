package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/base/handshakes"
)

// memberlist accepts any number of streams, and reads up to 20 MB of each before it knows whether the sender
// has a key.
const (
	// maxStreams is twice the number of full exchanges that memberlist makes at a time.
	maxStreams = 256 // incoming gossip streams; beyond: a new one replaces the oldest unanswered one from the busiest address
	// maxInbound is enough for several exchanges with maxVats.
	maxInbound   = 16 << 20 // bytes read from all open gossip streams; beyond: large streams fail
	smallInbound = 64 << 10 // bytes that may be read from a stream in any case; enough for a small cluster
)

// inbound bounds the incoming streams and their memory.
type inbound struct {
	streams *handshakes.Queue
	held    atomic.Int64
	isUsed  atomic.Bool // a stream has arrived
	conns   chan net.Conn
	ctx     context.Context // done after stop
	cancel  context.CancelFunc
	tasks   sync.WaitGroup
}

// newInbound admits the streams from a channel until stop is called.
func newInbound(from <-chan net.Conn) *inbound {
	in := &inbound{streams: handshakes.NewQueue(maxStreams), conns: make(chan net.Conn)}
	in.ctx, in.cancel = context.WithCancel(context.Background())
	in.tasks.Go(func() {
		for {
			select {
			case conn := <-from:
				in.admit(conn)
			case <-in.ctx.Done():
				return
			}
		}
	})
	return in
}

// admit passes conn on to memberlist. If there are maxStreams, it closes one that memberlist has not answered: the
// oldest one from the busiest address.
func (in *inbound) admit(conn net.Conn) {
	in.isUsed.Store(true)
	c := &inboundConn{Conn: &versionConn{Conn: conn}, all: in}
	c.slot = in.streams.Enter(in.ctx, handshakes.SourceOf(conn.RemoteAddr(), nil), func() { conn.Close() })
	if c.slot == nil {
		conn.Close()
		return
	}
	select {
	case in.conns <- c:
	case <-in.ctx.Done():
		c.Close()
	}
}

func (in *inbound) stop() {
	in.cancel()
	in.tasks.Wait()
}

// inboundConn is an incoming stream. It has a slot, and counts the bytes that were read, until it is closed.
type inboundConn struct {
	net.Conn
	all  *inbound
	slot *handshakes.Slot
	held atomic.Int64
}

// errEmptyStream is the error of a stream that was closed before it began. memberlist would take io.EOF for the stream of another program.
var errEmptyStream = errors.New("nothing was sent")

func (c *inboundConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n == 0 && err == io.EOF && c.held.Load() == 0 {
		err = errEmptyStream
	}
	held, all := c.held.Add(int64(n)), c.all.held.Add(int64(n))
	if held > smallInbound && all > maxInbound {
		return 0, fmt.Errorf("incoming gossip streams take more than %d bytes", maxInbound)
	}
	return n, err
}

// Write keeps admit from closing the stream for a newer one. memberlist only writes to a peer that has a key, or
// just before it closes the stream.
func (c *inboundConn) Write(b []byte) (int, error) {
	if !c.all.streams.Finish(c.slot) {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

func (c *inboundConn) Close() error {
	c.all.streams.Leave(c.slot)
	c.all.held.Add(-c.held.Swap(0))
	return c.Conn.Close()
}
