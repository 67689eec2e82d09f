package peers_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport"
)

// A panickyConn panics once after one of its flags is set.
type panickyConn struct {
	transport.Conn
	armed map[string]*atomic.Bool
}

func (c panickyConn) ReadFrame() (*capnp.Message, error) {
	frame, err := c.Conn.ReadFrame()
	if c.armed["reader"].Swap(false) {
		panic("on purpose")
	}
	return frame, err
}

func (c panickyConn) WriteFrames(frames [][]byte) error {
	if c.armed["writer"].Swap(false) {
		panic("on purpose")
	}
	return c.Conn.WriteFrames(frames)
}

// A panic on a transport's goroutine fails the calls of its session. Other sessions go on, and the peer can be reached again.
func TestTransportPanicClosesOneSession(t *testing.T) {
	for _, side := range []string{"reader", "writer"} {
		t.Run(side, func(t *testing.T) {
			inWorld(t, func(w *world) {
				armed := map[string]*atomic.Bool{"reader": {}, "writer": {}}
				alice, _ := w.startWith("alice", transport.Config{Wrap: func(c transport.Conn) transport.Conn { return panickyConn{c, armed} }})
				atBob, _ := w.start("bob")
				w.start("carol")
				bob, carol := alice.reach(id("bob")), alice.reach(id("carol"))
				defer bob.Release()
				defer carol.Release()
				echo(w.t, bob, "before")
				echo(w.t, carol, "before")
				time.Sleep(time.Second)

				armed[side].Store(true)
				err := echoData(w.t.Context(), bob, []byte("lost"))
				if !capnp.IsDisconnected(err) || !strings.Contains(err.Error(), "/transport has failed") {
					w.t.Errorf("the call returns %v, want the failure of the transport actor", err)
				}
				synctest.Wait()
				if alice.sessions() != 1 || atBob.sessions() != 0 {
					w.t.Errorf("alice has %d sessions and bob %d, want 1 and 0", alice.sessions(), atBob.sessions())
				}
				echo(w.t, carol, "after")
				again := alice.reach(id("bob"))
				defer again.Release()
				echo(w.t, again, "after")
			})
		})
	}
}
