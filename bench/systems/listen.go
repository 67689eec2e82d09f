package systems

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// startTime returns the context for the setup before the measurements.
func startTime() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), 20*time.Second)
}

var serial atomic.Int64

// newName returns a name that no other process on this machine uses.
func newName() string { return fmt.Sprintf("bench-%d-%d", os.Getpid(), serial.Add(1)) }

func socketPath(name string) string { return filepath.Join(os.TempDir(), name) }

// listen listens for the systems that have no vat ids.
func listen(t Transport) (net.Listener, error) {
	switch t {
	case Unix:
		return net.Listen("unix", socketPath(newName()))
	case TLS:
		cert, err := newCertificate()
		if err != nil {
			return nil, err
		}
		return tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS13, NextProtos: protocols})
	}
	return net.Listen("tcp", "127.0.0.1:0")
}

// protocols are the ALPN protocols, which gRPC requires.
var protocols = []string{"h2"}

func newCertificate() (tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, err
}

// clientTLS accepts any certificate: only the encryption is measured, and the server is on this machine.
var clientTLS = &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13, NextProtos: protocols}

// dial connects to a server that listens by listen.
func dial(ctx context.Context, t Transport, addr string) (net.Conn, error) {
	switch t {
	case Unix:
		return new(net.Dialer).DialContext(ctx, "unix", addr)
	case TLS:
		return (&tls.Dialer{Config: clientTLS}).DialContext(ctx, "tcp", addr)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// greet makes the first call of a caller. If it fails, it closes the caller.
func greet(ctx context.Context, c Caller) (Caller, error) {
	if err := c.Echo(ctx, []byte("hello")); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// serveConns accepts connections, and calls serve for each. The server closes what serve returns, and then calls after.
func serveConns(t Transport, serve func(net.Conn) io.Closer, after func()) (*Server, error) {
	l, err := listen(t)
	if err != nil {
		after()
		return nil, err
	}
	var conns Held[io.Closer]
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			conns = append(conns, serve(c))
		}
	})
	return &Server{l.Addr().String(), func() error {
		err := l.Close()
		accepting.Wait()
		_ = conns.Close() // Peers may have closed them already.
		after()
		return err
	}}, nil
}
