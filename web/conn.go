package web

import (
	"bufio"
	"encoding/binary"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"unicode/utf8"
)

// A pageConn is the connection of a page. Package websocket reads from it, and writes the answers to control frames. The messages for the page come
// from send: many short ones need one write, and a long one has frames, between which there is room for control frames.
type pageConn struct {
	net.Conn
	joins  bool         // the page joins messages itself: see frameKind
	read   atomic.Int64 // bytes so far
	sent   atomic.Int64 // bytes so far
	gotten atomic.Int64 // how many of the sent bytes have certainly reached the page

	textSent atomic.Int64  // bytes of messages so far, without their frames' headers
	over     chan struct{} // closed when the page has answered lastPing, or is no longer read
	setOver  func()        // idempotent

	mu        sync.Mutex  // held by a write, which ends with a frame
	frames    []byte      // belongs to send
	isPinging atomic.Bool // a ping waits for mu
}

func newPageConn(joins bool) *pageConn {
	c := &pageConn{joins: joins, over: make(chan struct{})}
	c.setOver = sync.OnceFunc(func() { close(c.over) })
	return c
}

// These are the first byte of a frame: see RFC 6455.
const (
	textFrame   = 0x1
	binaryFrame = 0x2
	pingFrame   = 0x9
	lastFrame   = 0x80 // of a message
)

const maxFrame = 16 << 10 // bytes of a message in a frame

// framePool has the buffers of send, so that idle connections hold none.
var framePool = sync.Pool{New: func() any { return new([]byte) }}

// Read implements io.Reader.
func (c *pageConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.read.Add(int64(n))
	return n, err
}

// Write writes whole frames.
func (c *pageConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := c.Conn.Write(b)
	c.sent.Add(int64(n))
	return n, err
}

// send sends messages. text has one after the other, and ends the places where they end. Only pages that join messages understand an empty one.
func (c *pageConn) send(text []byte, ends []int) error {
	buffer := framePool.Get().(*[]byte)
	c.frames = *buffer
	defer func() {
		*buffer, c.frames = c.frames, nil
		framePool.Put(buffer)
	}()
	begin, before := 0, c.textSent.Load()
	for _, end := range ends {
		first := begin
		for begin < end {
			next := min(begin+maxFrame, end)
			for next < end && !utf8.RuneStart(text[next]) {
				next--
			}
			c.frames = appendFrame(c.frames, c.frameKind(begin == first, next == end), text[begin:next])
			begin = next
			if len(c.frames) >= maxFrame {
				if err := c.flush(before + int64(begin)); err != nil {
					return err
				}
			}
		}
		if c.joins && (end-first > maxFrame || end == first) {
			c.frames = appendFrame(c.frames, textFrame|lastFrame, nil)
		}
	}
	return c.flush(before + int64(begin))
}

func (c *pageConn) flush(textSent int64) error {
	_, err := c.Write(c.frames)
	c.frames = c.frames[:0]
	c.textSent.Store(textSent)
	return err
}

// frameKind returns the first byte of a frame. JavaScript sees a message only when all of it is there. So a page that joins messages gets the frames of
// a long one as binary messages, and an empty text at the end.
func (c *pageConn) frameKind(isFirst, isLast bool) byte {
	switch {
	case isFirst && isLast:
		return textFrame | lastFrame
	case c.joins:
		return binaryFrame | lastFrame
	case isFirst:
		return textFrame
	case isLast:
		return lastFrame
	}
	return 0
}

func appendFrame(b []byte, kind byte, data []byte) []byte {
	if len(data) < 126 {
		b = append(b, kind, byte(len(data)))
	} else {
		b = binary.BigEndian.AppendUint16(append(b, kind, 126), uint16(len(data)))
	}
	return append(b, data...)
}

// ping asks the page for an answer, which says how many bytes it has got. It does not wait.
func (c *pageConn) ping() {
	if c.isPinging.Swap(true) {
		return
	}
	go func() {
		defer c.isPinging.Store(false)
		_, _ = c.Write(appendFrame(nil, pingFrame|lastFrame, strconv.AppendInt(nil, c.sent.Load(), 10))) // The page may be gone.
	}()
}

// answered handles the answer to a ping.
func (c *pageConn) answered(ping []byte) {
	if n, err := strconv.ParseInt(string(ping), 10, 64); err == nil {
		c.gotten.Store(min(n, c.sent.Load()))
	} else if string(ping) == lastPing {
		c.setOver()
	}
}

// A hijacker is a ResponseWriter whose connection, once it is taken over for a WebSocket, is a pageConn.
type hijacker struct {
	http.ResponseWriter
	conn *pageConn
}

// canHijack reports whether a WebSocket can take over the connection of w. Some middleware hides it.
func canHijack(w http.ResponseWriter) bool {
	for {
		switch x := w.(type) {
		case http.Hijacker:
			return true
		case interface{ Unwrap() http.ResponseWriter }:
			w = x.Unwrap()
		default:
			return false
		}
	}
}

// WriteHeaderNow is for gin, which otherwise sends the status after the handler has returned. Package websocket looks for this method.
func (h *hijacker) WriteHeaderNow() {
	if w, ok := h.ResponseWriter.(interface{ WriteHeaderNow() }); ok {
		w.WriteHeaderNow()
	}
}

// Hijack implements http.Hijacker.
func (h *hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := http.NewResponseController(h.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	h.conn.Conn = conn
	return h.conn, bufio.NewReadWriter(buffers.Reader, bufio.NewWriter(h.conn)), nil
}
