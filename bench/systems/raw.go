package systems

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
)

// A frame begins with the size of its data, and with the size of the answer. The server sends back as much of the data, unless that is 0.
const headerBytes = 8

// overhead is the size of a small call without its data. Frames are longer by this size, to match real calls.
const overhead = 96

func serveRaw(t Transport, _ string) (*Server, error) {
	var all sync.WaitGroup
	return serveConns(t, func(c net.Conn) io.Closer {
		all.Go(func() { bounce(c) })
		return c
	}, all.Wait)
}

// bounce answers frames until the connection ends.
func bounce(c net.Conn) {
	defer c.Close()
	var header [headerBytes]byte
	var data []byte
	for {
		if _, err := io.ReadFull(c, header[:]); err != nil {
			return
		}
		size, answer := binary.LittleEndian.Uint32(header[:]), binary.LittleEndian.Uint32(header[4:])
		if cap(data) < int(size) {
			data = make([]byte, size)
		}
		if _, err := io.ReadFull(c, data[:size]); err != nil {
			return
		}
		if answer == 0 {
			continue
		}
		if _, err := c.Write(data[:answer]); err != nil {
			return
		}
	}
}

func dialRaw(ctx context.Context, t Transport, addr string) (Caller, error) {
	return greet(ctx, &rawCaller{transport: t, addr: addr})
}

// rawCaller implements Caller. It keeps idle connections for later calls.
type rawCaller struct {
	transport Transport
	addr      string

	mu   sync.Mutex // guards idle
	idle Held[*rawConn]
}

type rawConn struct {
	net.Conn
	frame []byte
}

// with calls f with an idle connection, or with a new one.
func (r *rawCaller) with(ctx context.Context, f func(*rawConn) error) error {
	r.mu.Lock()
	c, left, err := take(r.idle)
	r.idle = left
	r.mu.Unlock()
	if err != nil {
		conn, err := dial(ctx, r.transport, r.addr)
		if err != nil {
			return err
		}
		c = &rawConn{Conn: conn}
	}
	if err := f(c); err != nil {
		return errors.Join(err, c.Close())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.idle = append(r.idle, c)
	return nil
}

// call sends data, and reads an answer of the given size.
func (c *rawConn) call(data []byte, answer int) error {
	size := len(data) + overhead
	if cap(c.frame) < headerBytes+size {
		c.frame = make([]byte, headerBytes+size)
	}
	frame := c.frame[:headerBytes+size]
	binary.LittleEndian.PutUint32(frame, uint32(size))
	binary.LittleEndian.PutUint32(frame[4:], uint32(answer))
	copy(frame[headerBytes+overhead:], data)
	if _, err := c.Write(frame); err != nil {
		return err
	}
	_, err := io.ReadFull(c, frame[:answer])
	return err
}

func (r *rawCaller) Echo(ctx context.Context, data []byte) error {
	return r.with(ctx, func(c *rawConn) error { return c.call(data, len(data)+overhead) })
}

func (r *rawCaller) Stream(ctx context.Context, data []byte, n int) error {
	return r.with(ctx, func(c *rawConn) error {
		for range n {
			if err := c.call(data, 0); err != nil {
				return err
			}
		}
		return c.call(nil, 1)
	})
}

func (r *rawCaller) Close() error { return r.idle.Close() }
