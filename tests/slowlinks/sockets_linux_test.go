package slowlinks_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// thumbnails fit into the kernel's buffer, so only the kernel knows that they haven't arrived.
var thumbnails = order{count: 20, size: 50 << 10}

// dialSlowly returns a connection to an address such as "tcp!127.0.0.1:4711", on which thumbnails take half a second.
func dialSlowly(t *testing.T, address string) net.Conn {
	near, far := net.Pipe()
	(&line{rate: 2 << 20}).join(t, far, dial(t, address))
	return near
}

func dial(t *testing.T, address string) net.Conn {
	network, address, _ := strings.Cut(address, "!")
	c, err := net.Dial(network, address)
	fixture.Check(t, err)
	fixture.Check(t, c.(interface{ SetReadBuffer(int) error }).SetReadBuffer(64<<10))
	return c
}

// listenSlowly returns the "host:port" of a line that leads one connection to an address.
func listenSlowly(t *testing.T, address string, rate int) string {
	l := listen(t)
	go func() {
		if near, err := l.Accept(); err == nil {
			_ = near.(*net.TCPConn).SetReadBuffer(64 << 10) // A larger one would only make the test easier.
			(&line{rate: rate}).join(t, near, dial(t, address))
		}
	}()
	return l.Addr().String()
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	fixture.Check(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

// A wrapper hides the methods of its sockets, as listeners do that limit or count connections.
type wrapper struct{ net.Listener }

func (l wrapper) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &struct{ net.Conn }{c}, err
}

// listenFor returns a listener of a kind, and a function that connects to it slowly.
func listenFor(t *testing.T, kind string) (l net.Listener, connect func() net.Conn) {
	if l = listen(t); kind == "Unix" {
		l = fixture.Must(net.Listen("unix", filepath.Join(fixture.ShortDir(t), "socket")))
	}
	address := l.Addr().Network() + "!" + l.Addr().String()
	switch kind {
	case "wrapped":
		l = wrapper{l}
	case "TLS":
		certificate := fixture.Must(tls.LoadX509KeyPair(fixture.Certificate(t, "server")))
		return tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{certificate}}), func() net.Conn {
			return tls.Client(dialSlowly(t, address), &tls.Config{InsecureSkipVerify: true})
		}
	}
	return l, func() net.Conn { return dialSlowly(t, address) }
}

func startNode(t *testing.T) *vatwork.Node {
	return nodetest.New(t).Start("node", func(c *vatwork.Config) { c.Open, c.Grace, c.Connections = true, time.Minute, hasty })
}

func dialNode(t *testing.T, node *vatwork.Node, rate int) *vatwork.Client {
	address := fmt.Sprint(node.Vat().ID(), "@", listenSlowly(t, node.Vat().Addrs()[0], rate))
	client, err := vatwork.Dial(t.Context(), vatwork.ClientConfig{Nodes: []string{address}, Grace: time.Minute, Logger: slog.New(slog.DiscardHandler)})
	fixture.Check(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// A route asks x for thumbnails. stop ends their host, and wait returns how many have arrived.
type route func(t *testing.T, x *reports) (stop func() error, wait func() int)

func toClient(t *testing.T, x *reports) (func() error, func() int) {
	node := startNode(t)
	fixture.Check(t, vatwork.Publish(t.Context(), node, "reports", greeting.NewGreeter(x)))
	found, err := vatwork.Lookup[greeting.Greeter](t.Context(), dialNode(t, node, 2<<20), "reports")
	fixture.Check(t, err)
	return node.Close, thumbnails.fetch(t, found)
}

func fromWorker(t *testing.T, x *reports) (func() error, func() int) {
	longtests.Extra(t) // A client's CloseGrace is always a second, so its line has to be slower.
	node, workers := startNode(t), make(chan ticker.Subscriber, 1)
	fixture.Check(t, vatwork.Publish(t.Context(), node, "gate", ticker.NewTicker(gate(workers))))
	worker := dialNode(t, node, 400<<10)
	fixture.Check(t, vatwork.Find[ticker.Ticker](worker, "gate").Subscribe(t.Context(), ticker.Subscriber(greeting.NewGreeter(x))))
	return worker.Close, thumbnails.fetch(t, greeting.Greeter(<-workers))
}

func toVatWithoutTLS(t *testing.T, x *reports) (func() error, func() int) {
	start := func(name, address string) *vat.Vat {
		network := fixture.Must(transport.ListenPlain(address, name, transport.Config{Limits: hasty}))
		v := fixture.Must(vat.New(vat.Config{Network: network, Offer: greeting.NewGreeter(x)}))
		t.Cleanup(func() { kernel.Of(v).Abort() })
		return v
	}
	host := start("host", "127.0.0.1:0")
	found := vat.Bootstrap[greeting.Greeter](t.Context(), start("caller", ""), host.ID(), "tcp!"+listenSlowly(t, host.Addrs()[0], 2<<20))
	return func() error { return host.Shutdown(t.Context()) }, thumbnails.fetch(t, found)
}

func toTwoPartyPeer(kind string) route {
	return func(t *testing.T, x *reports) (func() error, func() int) {
		node := startNode(t)
		l, connect := listenFor(t, kind)
		go vatwork.ServeTwoParty(node, l, greeting.NewGreeter(x))
		return node.Close, thumbnails.fetch(t, attach(t, newVat(t), connect()))
	}
}

func toPage(kind string) route {
	return func(t *testing.T, x *reports) (func() error, func() int) {
		node := startNode(t)
		l, connect := listenFor(t, kind)
		s := serveSite(t, node, x, l)
		stop := func() error {
			defer s.exit()
			return node.Close()
		}
		return stop, thumbnails.fetchAsPage(t, openPage(t, connect()))
	}
}

// TestResultsArrive stops a host as soon as its methods have run, for every kind of connection.
func TestResultsArrive(t *testing.T) {
	routes := map[string]route{"client": toClient, "worker": fromWorker, "vat without TLS": toVatWithoutTLS}
	for i, kind := range []string{"TCP", "TLS", "wrapped", "Unix"} {
		for k, peer := range []string{"two-party peer", "page"} {
			routes[peer+", "+kind] = func(t *testing.T, x *reports) (func() error, func() int) {
				longtests.Half(t, i, k)
				return []func(string) route{toTwoPartyPeer, toPage}[k](kind)(t, x)
			}
		}
	}
	for name, start := range routes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := new(reports)
			stop, wait := start(t, x)
			x.await(t, thumbnails)
			if err, got := stop(), wait(); err != nil || got != thumbnails.count {
				t.Errorf("the stop returned %v, and %d of %d results have arrived", err, got, thumbnails.count)
			}
		})
	}
}

// TestKernelsBufferIsReported ends a stop while results are left, all of which are in the kernel's buffer.
func TestKernelsBufferIsReported(t *testing.T) {
	t.Parallel()
	x, l := new(reports), listen(t)
	host := fixture.Must(vat.New(vat.Config{Offer: greeting.NewGreeter(x), TwoParty: transport.Config{Limits: hasty}}))
	go host.ServeTwoParty(l)
	near, far := net.Pipe()
	(&line{rate: 50 << 10}).join(t, far, dial(t, "tcp!"+l.Addr().String()))
	thumbnails.fetch(t, attach(t, newVat(t), near))
	x.await(t, thumbnails)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	fixture.WantError(t, host.Shutdown(ctx), cutOff)
}

// TestOnlySilentTCPIsExcused stops a host whose peer has a full window. A steady reader looks the same for many seconds.
func TestOnlySilentTCPIsExcused(t *testing.T) {
	longtests.Extra(t)
	for name, vanishes := range map[string]bool{"answers": false, "vanishes": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x, l := new(reports), listen(t)
			host := fixture.Must(vat.New(vat.Config{Offer: greeting.NewGreeter(x), TwoParty: transport.Config{Limits: hasty}}))
			go host.ServeTwoParty(l)
			near, far := net.Pipe()
			slow, socket := &line{rate: 50 << 10}, dial(t, "tcp!"+l.Addr().String())
			slow.join(t, far, socket)
			thumbnails.fetch(t, attach(t, newVat(t), near))
			x.await(t, thumbnails)
			slow.isFrozen.Store(true)
			limit := 8 * time.Second
			if vanishes {
				limit = time.Minute
				dropPackets(t, socket)
			}
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			if err := host.Shutdown(ctx); vanishes {
				fixture.Check(t, err)
			} else {
				fixture.WantError(t, err, cutOff)
			}
		})
	}
}

// dropPackets makes the kernel ignore all that arrives for a socket, as if its machine were gone.
func dropPackets(t *testing.T, c net.Conn) {
	filter := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	fixture.Check(t, fixture.Must(c.(*net.TCPConn).SyscallConn()).Control(func(fd uintptr) {
		fixture.Check(t, unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &filter))
	}))
}
