package sendqueue_test

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/sendqueue"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
)

type embedding struct{ net.Conn }

// TestWatchFindsSocket fills the buffer of a socket whose peer doesn't read, and asks through each kind of wrapper.
func TestWatchFindsSocket(t *testing.T) {
	l := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	c := fixture.Must(net.Dial("tcp", l.Addr().String()))
	defer c.Close()
	defer fixture.Must(l.Accept()).Close()
	sample := sendqueue.Watch(c)
	if state := sample(); !state.IsKnown || state.Unsent != 0 {
		t.Errorf("a new connection has the state %+v", state)
	}
	fixture.Until(t, func() bool {
		fixture.Check(t, c.SetWriteDeadline(time.Now().Add(10*time.Millisecond)))
		_, _ = c.Write(make([]byte, 1<<20)) // It times out when the buffer is full.
		return sample().Unsent > 0
	})
	loop := new(embedding)
	loop.Conn = loop
	pipe, _ := net.Pipe()
	for name, x := range map[string]struct {
		conn    any
		isKnown bool
	}{
		"TLS":               {tls.Client(c, nil), true},
		"embedded":          {embedding{c}, true},
		"TLS over embedded": {tls.Client(&embedding{c}, nil), true},
		"private":           {struct{ below net.Conn }{c}, true},
		"pipe":              {pipe, false},
		"nil":               {(*embedding)(nil), false},
		"nil inside":        {struct{ *embedding }{}, false},
		"loop":              {loop, false},
	} {
		if state := sendqueue.Watch(x.conn)(); state.IsKnown != x.isKnown {
			t.Errorf("%s has the state %+v", name, state)
		}
	}
}
