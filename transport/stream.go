package transport

import (
	"context"
	"fmt"
	"io"
	"sync"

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

	closing  sync.Once
	closeErr error
	ended    func() // ends Guest.Connected; nil unless the peer has shown a ticket
	guest    *Guest // nil unless the peer has shown a ticket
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

func (c *streamConn) Close() error {
	c.closing.Do(func() {
		c.closeErr = c.stream.Close()
		if c.ended != nil {
			c.ended()
		}
	})
	return c.closeErr
}

// closeWhenDone closes s once ctx is done, which ends reads and writes in progress. stop cancels that, and returns
// the cause of ctx if ctx was done first.
func closeWhenDone(ctx context.Context, s io.Closer) (stop func() error) {
	cancel := context.AfterFunc(ctx, func() { s.Close() })
	return func() error {
		if !cancel() {
			return context.Cause(ctx)
		}
		return nil
	}
}
