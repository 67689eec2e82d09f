package interop

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"math/big"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/rpc"
	rpccp "capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
)

func TestUnixSocket(t *testing.T) {
	l, err := net.Listen("unix", filepath.Join(fixture.ShortDir(t), "socket"))
	if err != nil {
		t.Fatal(err)
	}
	v, _ := newVat(t, "vat", nil)
	serve(t, v, l)
	conn, _ := goDial(t, l.Addr())
	caseOrder(t, goBootstrap(t, conn))
	caller, _ := newVat(t, "caller", nil)
	caseOrder(t, dial(t, caller, l.Addr()))
}

// certificate returns a new certificate for 127.0.0.1 and a pool that trusts it.
func certificate(t *testing.T) (tls.Certificate, *x509.CertPool) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: "a test"},
		NotAfter:     time.Now().Add(time.Hour),
		IPAddresses:  []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(cert)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, pool
}

func TestTLS(t *testing.T) {
	cert, pool := certificate(t)
	v, _ := newVat(t, "vat", nil)
	l := tls.NewListener(listen(t), &tls.Config{Certificates: []tls.Certificate{cert}})
	serve(t, v, l)

	rw, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{RootCAs: pool})
	if err != nil {
		t.Fatal(err)
	}
	conn, _ := goConn(t, rw)
	caseOrder(t, goBootstrap(t, conn))

	caller, _ := newVat(t, "caller", nil)
	c, err := caller.DialTwoPartyTLS(t.Context(), "tcp", l.Addr().String(), &tls.Config{RootCAs: pool})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Release()
	caseOrder(t, testapi.Probe(c))

	// A server whose certificate the caller does not trust is refused.
	if _, err := caller.DialTwoPartyTLS(t.Context(), "tcp", l.Addr().String(), &tls.Config{}); err == nil {
		t.Error("a certificate that nobody vouches for was accepted")
	}
	// A client that never sends its part of the handshake does not disturb the others.
	silent, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	if err := note(t.Context(), testapi.Probe(c), 1); err != nil {
		t.Error(err)
	}
}

// A client whose TLS handshake fails no longer counts against Limits.TwoParty.
func TestTLSPlacesComeBack(t *testing.T) {
	cert, pool := certificate(t)
	v, _ := newVat(t, "vat", func(c *vat.Config) { c.Limits.TwoParty = 1 })
	l := tls.NewListener(listen(t), &tls.Config{Certificates: []tls.Certificate{cert}})
	serve(t, v, l)
	rude, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := rude.Write([]byte("GET / HTTP/1.0\r\n\r\n")); err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, rude)
	rude.Close()
	caller, _ := newVat(t, "caller", nil)
	eventually(t, func() string { return "a free place" }, func() bool {
		c, err := caller.DialTwoPartyTLS(t.Context(), "tcp", l.Addr().String(), &tls.Config{RootCAs: pool})
		if err != nil {
			return false
		}
		defer c.Release()
		return note(t.Context(), testapi.Probe(c), 1) == nil
	})
}

// A client that sends nothing takes the only place that Limits.TwoParty allows. The next client
// replaces it.
func TestTLSSilentPeerReplaced(t *testing.T) {
	cert, pool := certificate(t)
	v, _ := newVat(t, "vat", func(c *vat.Config) { c.Limits.TwoParty = 1 })
	l := tls.NewListener(listen(t), &tls.Config{Certificates: []tls.Certificate{cert}})
	serve(t, v, l)
	silent, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	caller, _ := newVat(t, "caller", nil)
	c, err := caller.DialTwoPartyTLS(t.Context(), "tcp", l.Addr().String(), &tls.Config{RootCAs: pool})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Release()
	if err := note(t.Context(), testapi.Probe(c), 1); err != nil {
		t.Error(err)
	}
}

// A peer beyond Limits.TwoParty is refused with the name of that limit. Its place is free again
// when another session has ended.
func TestTooMany(t *testing.T) {
	v, _ := newVat(t, "vat", func(c *vat.Config) { c.Limits.TwoParty = 2 })
	l := listen(t)
	serve(t, v, l)
	one, _ := goDial(t, l.Addr())
	two, _ := goDial(t, l.Addr())
	for _, conn := range []*rpc.Conn{one, two} {
		if err := note(t.Context(), goBootstrap(t, conn), 1); err != nil {
			t.Fatal(err)
		}
	}
	rw, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer rw.Close()
	reason := abortReason(t, rw)
	if !strings.Contains(reason, "Limits.TwoParty") {
		t.Errorf("refused with %q", reason)
	}
	rw.Close()
	if err := one.Close(); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() string { return "a free place" }, func() bool {
		rw, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		conn := rpc.NewConn(rpc.NewStreamTransport(rw), nil)
		defer func() {
			_ = conn.Close() // the vat may have closed it
			<-conn.Done()
		}()
		p := testapi.Probe(conn.Bootstrap(t.Context()))
		defer p.Release()
		return note(t.Context(), p, 1) == nil
	})
}

// A vat that shuts down still answers the calls that peers have made. It refuses later calls and
// connections, and says why.
func TestShutdown(t *testing.T) {
	v, _ := newVat(t, "vat", nil)
	l := listen(t)
	serve(t, v, l)
	conn, _ := goDial(t, l.Addr())
	theirs := goBootstrap(t, conn)
	o, to := local(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, release := theirs.Hang(ctx, giving[testapi.Reference](to))
	awaitNotes(t, o, 1)
	over := make(chan error, 1)
	go func() { over <- v.Shutdown(t.Context()) }()
	var err error
	eventually(t, func() string { return "calls are refused" }, func() bool {
		err = note(t.Context(), theirs, 1)
		return err != nil
	})
	wantError(t, err, exc.Disconnected, "shutting down")
	rw, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer rw.Close()
	if reason := abortReason(t, rw); !strings.Contains(reason, "shutting down") {
		t.Errorf("refused with %q", reason)
	}
	if c, err := v.DialTwoParty(t.Context(), "tcp", l.Addr().String()); err == nil {
		t.Error("it dials")
		c.Release()
	}
	select {
	case err := <-over:
		t.Fatalf("it did not wait: %v", err)
	default:
	}
	cancel()
	release()
	if err := <-over; err != nil {
		t.Error(err)
	}
	<-conn.Done()
}

// abortReason reads an Abort and returns its reason. Nothing may follow the Abort.
func abortReason(t *testing.T, r io.Reader) string {
	t.Helper()
	decoder := capnp.NewDecoder(r)
	msg, err := decoder.Decode()
	if err != nil {
		t.Fatal(err)
	}
	m, err := rpccp.ReadRootMessage(msg)
	if err != nil {
		t.Fatal(err)
	}
	e, err := m.Abort()
	if err != nil {
		t.Fatalf("%v: %v", m.Which(), err)
	}
	reason, err := e.Reason()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := decoder.Decode(); !errors.Is(err, io.EOF) {
		t.Fatalf("after the Abort comes %v, want the end", err)
	}
	return reason
}

// ServeTwoParty returns when its listener is closed, and when the vat is. Sessions outlive the
// listener.
func TestServeEnds(t *testing.T) {
	v, _ := newVat(t, "vat", nil)
	l := listen(t)
	done := make(chan error, 1)
	go func() { done <- v.ServeTwoParty(l) }()
	conn, _ := goDial(t, l.Addr())
	p := goBootstrap(t, conn)
	if err := note(t.Context(), p, 1); err != nil {
		t.Fatal(err)
	}
	l.Close()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if err := note(t.Context(), p, 2); err != nil {
		t.Fatalf("the session did not outlive its listener: %v", err)
	}
	l = listen(t)
	go func() { done <- v.ServeTwoParty(l) }()
	if err := kernel.Of(v).Abort(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("the listener was left open: %v", err)
	}
	<-conn.Done()
	if _, err := v.DialTwoParty(t.Context(), "tcp", l.Addr().String()); err == nil {
		t.Error("a closed vat dials")
	}
}

// brokenListener fails for good: Accept always returns errBroken.
type brokenListener struct{ net.Listener }

var errBroken = errors.New("broken")

func (brokenListener) Accept() (net.Conn, error) { return nil, errBroken }

func TestServeReportsErrors(t *testing.T) {
	v, _ := newVat(t, "vat", nil)
	if err := v.ServeTwoParty(brokenListener{listen(t)}); !errors.Is(err, errBroken) {
		t.Errorf("got %v", err)
	}
}

func TestDialErrors(t *testing.T) {
	v, _ := newVat(t, "vat", nil)
	l := listen(t)
	l.Close()
	if _, err := v.DialTwoParty(t.Context(), "tcp", l.Addr().String()); err == nil {
		t.Error("reached nobody")
	}
	if _, err := v.DialTwoParty(t.Context(), "udp", l.Addr().String()); err == nil || !strings.Contains(err.Error(), "udp") {
		t.Errorf("over udp: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := v.DialTwoParty(ctx, "tcp", l.Addr().String()); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled: %v", err)
	}
}

// A dialed session ends when neither side holds a reference to an object of the other any more.
func TestUnusedSessionEnds(t *testing.T) {
	l := listen(t)
	conns := goServe(t, l)
	v, _ := newVat(t, "vat", nil)
	c, err := v.DialTwoParty(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	p, conn := testapi.Probe(c), <-conns
	ans, release := p.Make(t.Context(), nil)
	res, err := ans.Struct()
	if err != nil {
		t.Fatal(err)
	}
	inside, err := res.Nested()
	if err != nil {
		t.Fatal(err)
	}
	r := inside.Probe().AddRef()
	release()
	theirs := testapi.Probe(conn.Bootstrap(t.Context()))
	if err := note(t.Context(), theirs, 1); err != nil {
		t.Fatal(err)
	}
	p.Release()
	if err := note(t.Context(), r, 1); err != nil {
		t.Fatalf("the session ended with the bootstrap, although more is held: %v", err)
	}
	r.Release()
	if err := note(t.Context(), theirs, 2); err != nil {
		t.Fatalf("the session ended, although they hold something: %v", err)
	}
	theirs.Release()
	select {
	case <-conn.Done():
	case <-time.After(patience):
		t.Fatalf("the session has not ended\n%s", v.Tree())
	}
}

// sockets is a listener that also sends its connections on accepted.
type sockets struct {
	net.Listener
	accepted chan net.Conn
}

func (s *sockets) Accept() (net.Conn, error) {
	c, err := s.Listener.Accept()
	if err == nil {
		s.accepted <- c
	}
	return c, err
}

// The connection ends while each side waits for the results of a call to the other. All these calls
// must fail.
func TestDisconnect(t *testing.T) {
	for _, who := range []string{"they go", "we go"} {
		t.Run(who, func(t *testing.T) {
			l := &sockets{listen(t), make(chan net.Conn, 1)}
			conns := goServe(t, l)
			v, _ := newVat(t, "vat", nil)
			ours := dial(t, v, l.Addr())
			theirs := goBootstrap(t, <-conns)
			a, toA := local(t)
			b, toB := local(t)
			there, release := ours.Hang(t.Context(), giving[testapi.Reference](toA))
			defer release()
			back, release := theirs.Hang(t.Context(), giving[testapi.Reference](toB))
			defer release()
			awaitNotes(t, a, 1)
			awaitNotes(t, b, 1)
			settled(t, ours, toA)
			settled(t, theirs, toB)
			if who == "they go" {
				// Close the socket: rpc.Conn.Close sometimes returns results for the calls that it
				// cancels.
				if err := (<-l.accepted).Close(); err != nil {
					t.Fatal(err)
				}
			} else if err := kernel.Of(v).Abort(); err != nil {
				t.Fatal(err)
			}
			_, err := there.Struct()
			wantError(t, err, exc.Disconnected, "")
			if _, err := back.Struct(); err == nil {
				t.Error("a call of theirs has results")
			}
			want := exc.Disconnected
			if who == "we go" {
				want = exc.Failed // ErrClosed
			}
			wantError(t, note(t.Context(), ours, 1), want, "")
		})
	}
}
