package web

import (
	"context"
	"io"

	"github.com/coder/websocket"

	"github.com/vatwork/vatwork/internal/base/osutil/sendqueue"
	"github.com/vatwork/vatwork/internal/base/stop"
)

// lastPing is the payload of the ping that follows the last message of a stop. Its answer proves that the page has got them all.
const lastPing = "last"

// linger runs when a stop has closed the session. If the page has a backlog, the stop goes on, but Node.Close waits while the page takes
// it. Otherwise the process could exit, and the page's next message would reset the connection. written is closed when the outbox is empty.
func (s *session) linger(c *pageConn, written <-chan struct{}) {
	total, results := s.outbox.totals()
	socket := sendqueue.Watch(c.Conn)
	s.stopper.Linger(stop.Link{
		Peer: "the page at " + c.RemoteAddr().String(), Results: results, Done: c.over,
		Sample: func() stop.Sample {
			unwritten := int(total - c.textSent.Load())
			return stop.Sample{Unwritten: unwritten, Socket: socket(), Received: uint64(c.read.Load())}
		},
		OnWait: func() {
			s.free()
			go func() {
				<-written
				_, _ = c.Write(appendFrame(nil, pingFrame|lastFrame, []byte(lastPing))) // The page may be gone.
			}()
		},
	})
}

// discardAll drops the page's messages until the connection ends. Only a connection that is being read gets the answers to pings.
func discardAll(c *websocket.Conn) {
	for {
		_, message, err := c.Reader(context.Background())
		if err == nil {
			_, err = io.Copy(io.Discard, message)
		}
		if err != nil {
			return
		}
	}
}
