package web

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3/exc"
	"github.com/coder/websocket"
)

const (
	farewell      = 5 * time.Second        // how long the page may take to read the last messages
	shortFarewell = 100 * time.Millisecond // the same for a page whose memory others need
	pause         = 30 * time.Second       // between two pings, and the longest time for an answer, if no other bytes are on their way
	slowest       = 16 << 10               // bytes a second of the slowest line
)

var errSilent = exc.New(exc.Disconnected, "", "the page does not answer")

// serveSocket runs s over a WebSocket until one side ends it. It returns the reason, or nil if the page has closed the connection.
func serveSocket(w http.ResponseWriter, r *http.Request, s *session) error {
	if !canHijack(w) {
		http.Error(w, http.StatusText(http.StatusNotImplemented), http.StatusNotImplemented)
		return errors.New("the middleware around the handler hides the connection: give its ResponseWriter a method Unwrap")
	}
	conn := newPageConn(r.URL.Query().Has("join")) // The npm package vatwork adds that to the URL.
	c, err := websocket.Accept(&hijacker{w, conn}, r, &websocket.AcceptOptions{
		InsecureSkipVerify: true, // ServeHTTP has checked the origin.
		OnPongReceived:     func(_ context.Context, ping []byte) { conn.answered(ping) },
	})
	if err != nil {
		return err
	}
	c.SetReadLimit(-1) // receiveAll limits the messages by Limits.MessageBytes.
	written := make(chan struct{})
	go func() {
		defer close(written)
		s.sendAll(conn)
	}()
	var reading sync.WaitGroup
	defer s.close(nil) // drops the results of messages that arrive during the farewell
	defer reading.Wait()
	left := make(chan struct{})
	reading.Go(func() {
		defer conn.setOver()
		s.guard(func() { s.end(s.receiveAll(c)) })
		close(left)
		if s.hasStopped() { // A closed session takes the page's releases for faults.
			discardAll(c)
		}
	})
	s.watch(conn)

	if s.hasStopped() {
		s.sendBacklog(left)
	}
	s.close(context.Cause(s.ctx))
	defer context.AfterFunc(s.account.expelled, func() { s.hurry(conn, written) })()
	if s.hasStopped() {
		s.linger(conn, written)
	}
	select {
	case <-written:
	case <-time.After(farewell):
	}
	s.free()
	_ = c.Close(websocket.StatusGoingAway, "") // The page may be gone.
	if err = context.Cause(s.ctx); websocket.CloseStatus(err) >= 0 || errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// hasStopped reports whether the node's stop has ended the session.
func (s *session) hasStopped() bool { return context.Cause(s.ctx) == errStopping }

// hurry closes the connection of an expelled page, whose buffers can't wait for the farewell.
func (s *session) hurry(conn *pageConn, written <-chan struct{}) {
	if s.outbox.isLarge() {
		_ = conn.Close()
	}
	select {
	case <-written:
	case <-time.After(shortFarewell):
	}
	if s.account.isCharged() {
		_ = conn.Close()
	}
}

// receiveAll handles the messages of the page, until the connection or the session ends.
func (s *session) receiveAll(c *websocket.Conn) error {
	var buffer []byte
	for {
		_, message, err := c.Reader(context.Background())
		if err != nil {
			return err
		}
		text, err := s.readMessage(message, buffer)
		switch err {
		case nil:
			err = s.handle(text)
		case s.account.total.err:
			err = s.refuseMessage(text)
		}
		buffer = s.freeMessage(text)
		if err != nil {
			return err
		}
	}
}

// sendAll sends messages to the page until the session ends.
func (s *session) sendAll(to *pageConn) {
	var text []byte
	var ends []int
	for {
		if text, ends = s.outbox.next(text, ends); len(ends) == 0 {
			return
		}
		if err := to.send(text, ends); err != nil {
			s.end(err)
			return
		}
	}
}

// watch keeps the connection open in proxies, and notices when the page is gone. It returns when the session has ended.
//
// An answer can't overtake what is on its way in either direction: bytes of the page are as good as an answer, and those for the page give
// it more time.
func (s *session) watch(c *pageConn) {
	heard := int64(0)
	for silence := time.Duration(0); ; silence += pause {
		select {
		case <-time.After(pause):
		case <-s.ctx.Done():
			return
		}
		if now := c.read.Load(); now != heard {
			heard, silence = now, 0
		}
		if ahead := c.sent.Load() - c.gotten.Load(); silence >= pause+time.Duration(ahead)*time.Second/slowest {
			s.end(errSilent)
			return
		}
		c.ping()
	}
}
