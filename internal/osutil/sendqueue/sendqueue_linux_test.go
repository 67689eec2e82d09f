package sendqueue_test

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/osutil/sendqueue"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
)

type embedding struct{ net.Conn }

// TestOfFindsSocket fills the buffer of a socket whose peer doesn't read, and asks through each kind of wrapper.
func TestOfFindsSocket(t *testing.T) {
	l := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	c := fixture.Must(net.Dial("tcp", l.Addr().String()))
	defer c.Close()
	defer fixture.Must(l.Accept()).Close()
	if n, _ := sendqueue.Of(c); n != 0 {
		t.Errorf("a new connection has %d bytes", n)
	}
	fixture.Until(t, func() bool {
		fixture.Check(t, c.SetWriteDeadline(time.Now().Add(10*time.Millisecond)))
		_, _ = c.Write(make([]byte, 1<<20)) // It times out when the buffer is full.
		n, stalled := sendqueue.Of(c)
		return n > 0 && stalled >= 100*time.Millisecond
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
		"pipe":              {pipe, false},
		"nil":               {(*embedding)(nil), false},
		"nil inside":        {struct{ *embedding }{}, false},
		"loop":              {loop, false},
	} {
		if n, _ := sendqueue.Of(x.conn); n > 0 != x.isKnown {
			t.Errorf("%s: Of() = %d bytes", name, n)
		}
	}
}
