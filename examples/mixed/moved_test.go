package main

import (
	"context"
	"math"
	"net"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/rpc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/mixed/shop/capnpgo"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// serveShop replaces a go-capnp server's Shop_ServerToClient, and its loop of Accept and rpc.NewConn.
func serveShop(node *vatwork.Node, l net.Listener, newSeller func() capnpgo.Shop_Server) error {
	node.Vat().AddSchemas(capnpgo.RegisterSchema)
	policy := actors.Policy{Restarts: math.MaxInt, Backoff: time.Millisecond, MaxBackoff: time.Millisecond}
	shop, err := vat.Spawn[capnpgo.Shop](node.Vat(), capnpgo.Shop_Methods, newSeller, vat.Supervised(policy))
	if err != nil {
		return err
	}
	defer shop.Release()
	return vatwork.ServeTwoParty(node, l, shop)
}

// serveEachClient gives each connection a server of its own.
func serveEachClient(node *vatwork.Node, l net.Listener, newSeller func() capnpgo.Shop_Server) error {
	node.Vat().AddSchemas(capnpgo.RegisterSchema)
	return node.Vat().ServeTwoPartyWith(l, vat.TwoPartyOptions{BootstrapFor: func(transport.VatID) capnp.Client {
		return capnp.Client(capnpgo.Shop_ServerToClient(newSeller()))
	}})
}

// A carelessSeller panics if the order is missing.
type carelessSeller struct{ seller }

func (s carelessSeller) Buy(ctx context.Context, call capnpgo.Shop_buy) error {
	if !call.Args().HasOrder() {
		panic("no order")
	}
	return s.seller.Buy(ctx, call)
}

// startShop starts a node that serves sellers in one of the manual's two ways, and returns its address.
func startShop(t *testing.T, serve func(*vatwork.Node, net.Listener, func() capnpgo.Shop_Server) error, newSeller func() capnpgo.Shop_Server) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go serve(nodetest.New(t).Start("shop"), l, newSeller)
	return l.Addr().String()
}

// dialShop connects with go-capnp's rpc package.
func dialShop(t *testing.T, address string) (capnpgo.Shop, *rpc.Conn) {
	socket, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	conn := rpc.NewConn(rpc.NewStreamTransport(socket), nil)
	t.Cleanup(func() { conn.Close() })
	shop := capnpgo.Shop(conn.Bootstrap(t.Context()))
	if err := shop.Resolve(t.Context()); err != nil {
		t.Fatal(err)
	}
	return shop, conn
}

// The manual's server outlasts more panics than the default policy allows.
func TestMovedServerSurvivesPanics(t *testing.T) {
	shop, _ := dialShop(t, startShop(t, serveShop, func() capnpgo.Shop_Server { return carelessSeller{} }))
	for range 2 * actors.DefaultPolicy().Restarts {
		answer, release := shop.Buy(t.Context(), nil)
		if _, err := answer.Struct(); err == nil || !strings.Contains(err.Error(), "panic") {
			t.Fatalf("a call without an order got %v, want a panic", err)
		}
		release()
	}
	if total, err := buyTea(t.Context(), shop); total != 20 || err != nil {
		t.Errorf("buyTea() = %d, %v; want 20", total, err)
	}
}

// A till counts its calls. It panics on the second one, and stalls on the fourth.
type till struct {
	calls  uint32
	events chan<- string
}

func (s *till) Buy(ctx context.Context, call capnpgo.Shop_buy) error {
	s.calls++
	switch s.calls {
	case 2:
		panic("a bug")
	case 4:
		s.events <- "stalled"
		<-ctx.Done()
	}
	results, err := call.AllocResults()
	if err == nil {
		results.SetTotal(s.calls)
	}
	return err
}

func (s *till) Shutdown() { s.events <- "shut down" }

// With a server for each client, they share no state, and don't wait for each other.
func TestEachClientHasItsOwnServer(t *testing.T) {
	events := make(chan string, 3)
	address := startShop(t, serveEachClient, func() capnpgo.Shop_Server { return &till{events: events} })
	first, conn := dialShop(t, address)
	for _, want := range []uint32{1, 0, 3} {
		if got, err := buyTea(t.Context(), first); got != want || (err != nil) != (want == 0) {
			t.Errorf("the first client got %d, %v; want %d", got, err, want)
		}
	}
	go buyTea(t.Context(), first)
	<-events
	second, _ := dialShop(t, address)
	if got, err := buyTea(t.Context(), second); got != 1 || err != nil {
		t.Errorf("the second client got %d, %v; want 1", got, err)
	}
	conn.Close()
	if event := <-events; event != "shut down" {
		t.Errorf("after its client has left, the server has %s", event)
	}
}
