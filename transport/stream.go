package transport

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"
)

// A stream carries bytes in both directions. *net.TCPConn and *tls.Conn are streams.
type stream interface {
	io.ReadWriteCloser
	CloseWrite() error
}

// streamConn is a Conn on any stream.
type streamConn struct {
	local, peer Hello
	remote      string
	stream      stream
	in          *frameReader
	out         frameWriter
	moved       struct{ acked, received uint64 } // bytes, at the latest SampleLink

	closing  sync.Once
	closeErr error
	guest    *Guest // nil unless the peer has shown a ticket, or AsGuest was called
}

// streamOf returns the stream that c reads from, or nil. Valves only change writing.
func streamOf(c Conn) *streamConn {
	for {
		switch x := c.(type) {
		case *streamConn:
			return x
		case *valveConn:
			c = x.Conn
		default:
			return nil
		}
	}
}

// sendHello sends the hello of local. It does not block: a hello is smaller than any medium's buffer.
func sendHello(s stream, local Hello) error {
	frame, err := local.frame()
	if err == nil {
		_, err = s.Write(frame)
	}
	if err != nil {
		return fmt.Errorf("transport: sending hello: %w", err)
	}
	return nil
}

// receiveHello reads the peer's hello, and returns the connection that it begins. proven is as for readHello. It
// blocks as long as the stream does. The caller closes the stream on an error.
func receiveHello(s stream, remote string, local Hello, proven VatID, limits Limits) (*streamConn, error) {
	in := newFrameReader(s, helloLimits)
	peer, err := readHello(in, local, proven)
	if err != nil {
		return nil, err
	}
	in.limits = limits
	return &streamConn{local: local, peer: peer, remote: remote, stream: s, in: in, out: frameWriter{w: s}}, nil
}

func (c *streamConn) Local() Hello                       { return c.local }
func (c *streamConn) Peer() Hello                        { return c.peer }
func (c *streamConn) RemoteAddr() string                 { return c.remote }
func (c *streamConn) Limits() Limits                     { return c.in.limits }
func (c *streamConn) WriteFrames(frames [][]byte) error  { return c.out.write(frames) }
func (c *streamConn) ReadFrame() (*capnp.Message, error) { return c.in.next() }
func (c *streamConn) CloseWrite() error                  { return c.stream.CloseWrite() }

// CountBytes adds the bytes that follow the hellos to two counters, once for each read or write of the stream. A node calls it
// in Config.Wrap, before the connection is used.
func (c *streamConn) CountBytes(sent, received *atomic.Uint64) {
	c.out.total, c.in.from.total = sent, received
	received.Add(uint64(c.in.r.Buffered())) // These have arrived with the hello.
}

func (c *streamConn) Close() error {
	c.closing.Do(func() {
		c.closeErr = c.stream.Close()
		c.guest.end()
	})
	return c.closeErr
}

// greetWithin calls greet, which reads and writes sock. If ctx ends meanwhile, it closes sock, and fails.
func greetWithin(ctx context.Context, sock io.Closer, greet func() (*streamConn, error)) (*streamConn, error) {
	stop := context.AfterFunc(ctx, func() { sock.Close() })
	conn, err := greet()
	if !stop() {
		return nil, cmp.Or(err, context.Cause(ctx))
	}
	return conn, err
}
