package names

import (
	"net"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/rpc"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// TestDirectoryWithoutVat uses a directory that a program has got over a plain connection of go-capnp.
func TestDirectoryWithoutVat(t *testing.T) {
	memory := transport.NewMemory()
	registry := New(Config{ID: "plain:node", Name: "node"})
	network, err := memory.Vat("node", transport.Config{})
	if err != nil {
		t.Fatal(err)
	}
	node, err := vat.New(vat.Config{Network: network, OfferFor: registry.OfferFor})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { registry.Close(); kernel.Of(node).Abort() })
	local := registry.Local() // Its calls wait for Start.
	registry.Start(node)

	near, far := net.Pipe()
	server := rpc.NewConn(rpc.NewStreamTransport(far), &rpc.Options{BootstrapClient: capnp.Client(local)})
	client := rpc.NewConn(rpc.NewStreamTransport(near), nil)
	t.Cleanup(func() { _ = client.Close(); <-server.Done() })
	directory := Directory(client.Bootstrap(t.Context()))
	defer directory.Release()
	if err := Publish(t.Context(), directory, "greeter", greeting.Greeter_ServerToClient(greeter{"node"})); err != nil {
		t.Fatal(err)
	}
	found, err := Lookup[greeting.Greeter](t.Context(), directory, "greeter")
	if err != nil {
		t.Fatal(err)
	}
	defer found.Release()
	if err := call(t.Context(), found, "you"); err != nil {
		t.Error(err)
	}
}
