package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	rpc "capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport/internal/frames"
	"github.com/vatwork/vatwork/transport/internal/frames/frametest"
)

// serveAll accepts connections to n, and closes each when its peer does.
func serveAll(n Network) {
	for {
		conn, err := n.Accept()
		if err != nil {
			return
		}
		go func() {
			_, _ = conn.ReadFrame()
			conn.Close()
		}()
	}
}

// TestClientAmongSilentConnections connects a client while strangers keep many connections open that
// never finish a handshake. With -v it prints how long that took.
func TestClientAmongSilentConnections(t *testing.T) {
	longtests.Extra(t)
	hello := clientHello()
	for _, tt := range []struct {
		name        string
		connections int
		sent        []byte // the bytes that each connection sends
	}{
		{"nothing sent", 5000, nil},
		{"part of a first message", 1500, hello[:len(hello)-1]},
		{"a first message", 1500, hello},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if frametest.Racing || !longtests.Enabled() { // The race detector makes cryptography and locks twenty times as slow.
				tt.connections = 1100
			}
			// The handshakes of all strangers together may take long on a busy machine. They don't end by themselves, either.
			patient := Config{Limits: Limits{HandshakeTimeout: time.Hour}}
			bob, alice := listenTLS(t, patient), listenTLS(t, patient)
			go serveAll(bob)
			for range tt.connections {
				if _, err := silent(t, bob).Write(tt.sent); err != nil && !endedEarly(err) {
					t.Fatal(err)
				}
			}
			start := time.Now()
			conn, err := alice.Dial(t.Context(), bob.LocalID(), bob.Addrs())
			if err != nil {
				t.Fatalf("Dial beside %d connections: %v", tt.connections, err)
			}
			t.Logf("a client got in after %v, beside %d connections", time.Since(start), tt.connections)
			conn.Close()
		})
	}
}

// clientHello returns the first message of a TLS client, which anyone can send any number of times.
func clientHello() []byte {
	ours, theirs := net.Pipe()
	defer theirs.Close()
	go func() {
		_ = tls.Client(ours, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{alpn}}).Handshake()
		ours.Close()
	}()
	hello := make([]byte, 16<<10)
	return hello[:must(theirs.Read(hello))]
}

// TestManyClientsAtOnce connects clients that all compute at once, and more clients than there are
// slots.
func TestManyClientsAtOnce(t *testing.T) {
	for _, tt := range []struct {
		name    string
		limits  Limits
		clients int
	}{
		{"default", Limits{}, 400},
		{"2 slots", Limits{MaxHandshakes: 2}, 20},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if frametest.Racing { // see above
				tt.clients /= 10
			}
			// The handshakes of all clients together may take long on a busy machine.
			tt.limits.HandshakeTimeout = time.Minute
			bob, alice := listenTLS(t, Config{Limits: tt.limits}), listenTLS(t, Config{Limits: tt.limits})
			go serveAll(bob)
			var clients sync.WaitGroup
			for range tt.clients {
				clients.Go(func() {
					conn, err := alice.Dial(t.Context(), bob.LocalID(), bob.Addrs())
					if err != nil {
						t.Error(err)
						return
					}
					conn.Close()
				})
			}
			clients.Wait()
		})
	}
}

// TestDialRetries dials an address that closes the first connections, as a listener without a slot
// does.
func TestDialRetries(t *testing.T) {
	alice := listenTLS(t, Config{})
	t.Run("closes 3", func(t *testing.T) {
		bob := listenTLS(t, Config{})
		conn, err := alice.Dial(t.Context(), bob.LocalID(), []string{closing(t, 3, bob)})
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
	})
	t.Run("closes all", func(t *testing.T) {
		to := []string{closing(t, 1000, nil)}
		for timeout := 200 * time.Millisecond; ; timeout *= 2 {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			_, err := alice.Dial(ctx, newIdentityT(t).ID(), to)
			cancel()
			refused, ok := errors.AsType[*NoHelloError](err)
			if !ok && timeout < time.Minute || ok && refused.tries < 2 { // A busy machine needs longer for the second try.
				continue
			}
			if !ok || !strings.Contains(err.Error(), "Limits.MaxHandshakes") {
				t.Errorf("Dial = %v, want *NoHelloError after several tries", err)
			}
			return
		}
	})
}

// closing returns an address that closes the first connections, and forwards later ones to n.
func closing(t *testing.T, connections int, n Network) string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	var copies sync.WaitGroup
	copies.Go(func() {
		for i := 0; ; i++ {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			if i < connections {
				conn.Close()
				continue
			}
			there := must(net.Dial("tcp", strings.TrimPrefix(n.Addrs()[0], tcpScheme)))
			copies.Go(func() { _, _ = io.Copy(there, conn); there.Close() })
			copies.Go(func() { _, _ = io.Copy(conn, there); conn.Close() })
		}
	})
	t.Cleanup(func() {
		l.Close()
		copies.Wait()
	})
	return tcpScheme + l.Addr().String()
}

// TestSlotTakenWhileAdmitWaits connects a second client while the admission of the first one, which
// has the only slot, takes long. Both get a connection in the end.
func TestSlotTakenWhileAdmitWaits(t *testing.T) {
	var asked atomic.Int32
	waiting := make(chan struct{})
	bob := listenTLS(t, Config{
		Limits: Limits{MaxHandshakes: 1},
		Admit: func(ctx context.Context, _ VatID) error {
			if asked.Add(1) > 1 {
				return nil
			}
			close(waiting)
			<-ctx.Done()
			return ctx.Err()
		},
	})
	go serveAll(bob)
	var clients sync.WaitGroup
	dial := func() {
		conn, err := listenTLS(t, Config{}).Dial(t.Context(), bob.LocalID(), bob.Addrs())
		if err != nil {
			t.Error(err)
			return
		}
		conn.Close()
	}
	clients.Go(dial)
	<-waiting
	clients.Go(dial)
	clients.Wait()
}

// TestBadHelloIsTold sends a hello of another version, and further bytes. The answer says what is
// wrong.
func TestBadHelloIsTold(t *testing.T) {
	bob := listenPlain(t, "bob", Config{})
	conn := silent(t, bob)
	msg, seg := capnp.NewSingleSegmentMessage(nil)
	must(vatnet.NewRootHello(seg)).SetProtocol(protocolVersion + 1)
	if _, err := conn.Write(bytes.Repeat(must(msg.Marshal()), 100)); err != nil {
		t.Fatal(err)
	}
	in := frames.NewReader(conn, DefaultLimits().ofFrames())
	if _, err := in.Next(); err != nil { // bob's hello
		t.Fatal(err)
	}
	got, err := in.Next()
	if err != nil {
		t.Fatalf("ReadFrame = %v, want an Abort", err)
	}
	if reason := must(must(must(rpc.ReadRootMessage(got)).Abort()).Reason()); !strings.Contains(reason, "version 2") {
		t.Errorf("Abort %q, want one that names the version", reason)
	}
}

// TestEndlessCertificate sends a certificate that crypto/tls alone would keep in memory.
func TestEndlessCertificate(t *testing.T) {
	var log fixture.Log
	bob := listenTLS(t, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	cert := newIdentityT(t).cert
	cert.Certificate = append(slices.Clone(cert.Certificate), make([]byte, 2*maxHandshakeBytes))
	conn := tls.Client(silent(t, bob), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{alpn}, Certificates: []tls.Certificate{cert}})
	_ = conn.Handshake() // done before the certificate is sent
	_, _ = io.Copy(io.Discard, conn)
	conn.Close()
	bob.Close()
	if !strings.Contains(log.String(), "it takes more than 32768 bytes") {
		t.Errorf("the log does not say that the handshake is too long: %s", log.String())
	}
}
