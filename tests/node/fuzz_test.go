package node

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"math/big"
	"net"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat/names"
)

func must[T any](x T, err error) T {
	if err != nil {
		panic(err)
	}
	return x
}

// strangerHello returns the first frame of the vat with a key. It says that it only dials, so that the node doesn't
// wait for gossip about it.
func strangerHello(key ed25519.PublicKey, ticket string) []byte {
	msg, seg := capnp.NewSingleSegmentMessage(nil)
	hello := must(vatnet.NewRootHello(seg))
	hello.SetProtocol(1)
	hello.SetDialsOnly(true)
	must(0, must(hello.NewVat()).SetEd25519(key))
	must(0, hello.SetTicket([]byte(ticket)))
	return must(msg.Marshal())
}

// FuzzStranger sends bytes to a node's listener: instead of the TLS handshake, and after a handshake with a key that
// the node doesn't know. They get as far as the hello, the ticket in it, and the store that checks the ticket.
func FuzzStranger(f *testing.F) {
	node := nodetest.New(f).Start("alice", func(c *vatwork.Config) {
		c.Logger = slog.New(slog.DiscardHandler)
		c.Connections.HandshakeTimeout = 2 * time.Second
	})
	store := must(saved.Open(f.Context(), node, saved.Options{}))
	f.Cleanup(func() { store.Close() })
	directory := node.Directory()
	defer directory.Release()
	storeName := must(names.List(f.Context(), directory))[0].Name

	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	public := key.Public().(ed25519.PublicKey)
	cert := must(x509.CreateCertificate(nil, &x509.Certificate{SerialNumber: big.NewInt(1)}, &x509.Certificate{}, public, key))
	asStranger := &tls.Config{
		InsecureSkipVerify: true, NextProtos: []string{"vatwork/1"},
		Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}},
	}
	f.Add(strangerHello(public, ""), true)
	f.Add(strangerHello(public, storeName+" "+strings.Repeat("x", 32)), true)
	f.Add(clientHello(asStranger), false)
	f.Fuzz(func(t *testing.T, b []byte, isSecured bool) {
		socket := must(net.Dial("tcp", strings.TrimPrefix(node.Vat().Addrs()[0], "tcp!"))).(*net.TCPConn)
		defer socket.Close()
		must(0, socket.SetLinger(0)) // or the fuzzer runs out of ports
		conn := interface {
			net.Conn
			CloseWrite() error
		}(socket)
		if isSecured {
			conn = tls.Client(socket, asStranger)
		}
		_, _ = conn.Write(b)
		_ = conn.CloseWrite()
		if answer, _ := io.ReadAll(conn); isSecured && len(answer) > 0 && !strings.Contains(string(answer), "vat ed25519:") {
			t.Errorf("the node has sent its hello without an Abort: %q", answer)
		}
		if err := node.Vat().Err(); err != nil {
			t.Fatal(err)
		}
	})
}

// clientHello returns what a TLS client sends first.
func clientHello(cfg *tls.Config) []byte {
	near, far := net.Pipe()
	defer far.Close()
	go func() { _ = tls.Client(near, cfg).Handshake() }()
	b := make([]byte, 8<<10)
	return b[:must(far.Read(b))]
}
