package peers_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	goRPC "capnproto.org/go/capnp/v3/rpc"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/peers"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// A medium makes networks over real sockets.
type medium struct {
	name   string
	listen func(t testing.TB, name string) transport.Network
}

var media = []medium{
	{"TCP", func(t testing.TB, name string) transport.Network {
		n, err := transport.ListenPlain("127.0.0.1:0", name, transport.Config{Name: name})
		if err != nil {
			t.Fatal(err)
		}
		return n
	}},
	{"TLS", func(t testing.TB, name string) transport.Network {
		key, err := transport.NewIdentity()
		if err != nil {
			t.Fatal(err)
		}
		n, err := transport.ListenTLS("127.0.0.1:0", key, transport.Config{Name: name})
		if err != nil {
			t.Fatal(err)
		}
		return n
	}},
}

// TestSockets makes calls and a handoff over real sockets. The recipient has no directory: it gets
// the host's address with the contact.
func TestSockets(t *testing.T) {
	for _, m := range media {
		t.Run(m.name, func(t *testing.T) {
			ofAlice, ofBob, ofCarol := m.listen(t, "alice"), m.listen(t, "bob"), m.listen(t, "carol")
			alice, _ := start(t, ofAlice, nil)
			bob, front := start(t, ofBob, nil)
			_, target := start(t, ofCarol, nil)
			front.keep(bob.reach(ofCarol.LocalID(), ofCarol.Addrs()...))

			atBob := alice.reach(ofBob.LocalID(), ofBob.Addrs()...)
			defer atBob.Release()
			kept, release := atBob.Kept(t.Context(), nil)
			defer release()
			r, err := kept.Struct()
			if err != nil {
				t.Fatal(err)
			}
			for n := range uint32(10) {
				note(t, r.Probe(), n)()
			}
			target.wantNotes(t, 10)
			if n := alice.sessions(); n != 2 {
				t.Errorf("alice has %d sessions, want 2: no handoff", n)
			}
		})
	}
}

// TestLargeResults sends large results between two vats in both directions at the same time. The
// socket buffers are too small for them.
func TestLargeResults(t *testing.T) {
	for _, m := range media {
		t.Run(m.name, func(t *testing.T) {
			ofAlice, ofBob := m.listen(t, "alice"), m.listen(t, "bob")
			alice, _ := start(t, ofAlice, nil)
			bob, _ := start(t, ofBob, nil)
			there := alice.reach(ofBob.LocalID(), ofBob.Addrs()...)
			defer there.Release()
			echo(t, there, "connected")
			back := bob.reach(ofAlice.LocalID())
			defer back.Release()
			data := bytes.Repeat([]byte("0123456789"), 100_000)
			done := make(chan error)
			for i := range 20 {
				p := there
				if i%2 == 0 {
					p = back
				}
				go func() { done <- echoData(t.Context(), p, data) }()
			}
			for range 20 {
				if err := <-done; err != nil {
					t.Error(err)
				}
			}
		})
	}
}

func echoData(ctx context.Context, p testapi.Probe, data []byte) error {
	answer, release := p.Echo(ctx, func(p testapi.Content) error { return p.SetData(data) })
	defer release()
	r, err := answer.Struct()
	if err != nil {
		return err
	}
	if got, err := r.Data(); err != nil || !bytes.Equal(got, data) {
		return errors.Join(err, errors.New("other data has come back"))
	}
	return nil
}

// TestServeTwoParty connects two go-capnp clients to a vat that accepts one at a time.
func TestServeTwoParty(t *testing.T) {
	one := func(l *session.Limits) { l.TwoParty = 1 }
	v, _ := start(t, media[0].listen(t, "alice"), nil, one)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error)
	go func() { served <- v.peers.ServeTwoParty(l, peers.Listener{}) }()
	connect := func() (testapi.Probe, *goRPC.Conn) {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		conn := goRPC.NewConn(goRPC.NewStreamTransport(c), nil)
		return testapi.Probe(conn.Bootstrap(t.Context())), conn
	}
	first, conn := connect()
	echo(t, first, "one")
	second, other := connect()
	if err := echoData(t.Context(), second, nil); err == nil {
		t.Error("Echo() = nil for a client beyond Limits.TwoParty")
	}
	<-other.Done()
	var n uint64
	if v.Loop.Run(func() { n = v.core.Exceeded()["TwoParty"] }); n != 1 {
		t.Errorf("Limits.TwoParty was reached %d times, want 1", n)
	}
	second.Release()
	first.Release()
	conn.Close()
	l.Close()
	if err := <-served; err != nil {
		t.Errorf("ServeTwoParty() = %v", err)
	}
}

// TestDialTwoParty calls a go-capnp server from a vat. The connection ends when the last reference
// is released.
func TestDialTwoParty(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		c, err := l.Accept()
		if err != nil {
			t.Error(err)
			return
		}
		_, offer := newProbe()
		<-goRPC.NewConn(goRPC.NewStreamTransport(c), &goRPC.Options{BootstrapClient: capnp.Client(offer)}).Done()
	}()
	v, _ := start(t, media[0].listen(t, "alice"), nil)
	var p testapi.Probe
	d, err := v.peers.DialTwoParty(t.Context(), "tcp", l.Addr().String(), nil)
	if err != nil {
		t.Fatal(err)
	}
	v.Loop.Run(func() { p = testapi.Probe(v.Client(d)) })
	echo(t, p, "one")
	p.Release()
	<-ended
}

// TestSlowReader calls a peer that never reads. When the queue is full, calls wait until their
// context ends.
func TestSlowReader(t *testing.T) {
	ofAlice := media[0].listen(t, "alice")
	silent := media[0].listen(t, "bob")
	defer silent.Close()
	alice, _ := start(t, ofAlice, nil, func(l *session.Limits) { l.QueueBytes = 1 << 20 })
	go func() {
		c, err := silent.Accept()
		if err == nil {
			<-t.Context().Done()
			c.Close()
		}
	}()
	p := alice.reach(silent.LocalID(), silent.Addrs()...)
	defer p.Release()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	for range 1000 {
		answer, release := p.Echo(ctx, func(p testapi.Content) error { return p.SetData(make([]byte, 100_000)) })
		defer release()
		if ctx.Err() == nil {
			continue
		}
		if _, err := answer.Struct(); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Echo() = %v after it has waited, want %v", err, context.DeadlineExceeded)
		}
		return
	}
	t.Error("calls with 100 MB were made to a peer that does not read")
}
