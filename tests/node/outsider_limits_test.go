package node

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/web"
)

// A lobby is a gateway whose outsiders subscribe to a room on the node "host".
type lobby struct {
	*testing.T
	sim       *nodetest.Simulation
	gateway   *vatwork.Node
	hall      *room
	direct    api.Receiver // the gateway's own reference to the hall
	entrance  api.Receiver // what outsiders get
	outsiders int
}

func newLobby(t *testing.T, sim *nodetest.Simulation, limits vat.Limits, route string) *lobby {
	host := sim.Start("host", func(c *vatwork.Config) { c.Limits = limits })
	x := &lobby{T: t, sim: sim, hall: new(room), gateway: sim.Start("gateway", func(c *vatwork.Config) {
		if route == "intercepted tail call" {
			c.ClientInterceptors = []vat.ClientInterceptor{passOn}
		}
	})}
	noError(t, vatwork.Publish(t.Context(), host, "hall", api.NewReceiver(x.hall)))
	x.direct = vatwork.Find[api.Receiver](x.gateway, "hall")
	noError(t, vatwork.Ready(t.Context(), x.direct))
	x.entrance = x.direct
	if route != "relay" {
		x.entrance = api.NewReceiver(seat{subscribe: func(ctx context.Context, to api.Receiver) error {
			return x.direct.Subscribe(vat.Tail(ctx), to)
		}})
	}
	front := api.FrontFunc(func(context.Context, string) (api.Receiver, error) { return x.entrance, nil })
	noError(t, vatwork.Publish(t.Context(), x.gateway, "front", front))
	return x
}

// An outsider connects to a lobby, and makes n subscriptions that last as long as ctx.
type outsider func(x *lobby, ctx context.Context, n int)

func lobbyClient(reachesHost bool) outsider {
	return func(x *lobby, ctx context.Context, n int) {
		x.outsiders++
		name := fmt.Sprint("client", x.outsiders)
		client := x.sim.Dial(name, func(c *vatwork.ClientConfig) {
			c.Nodes = []string{fmt.Sprintf("%s@%s", x.gateway.Vat().ID(), x.gateway.Vat().Addrs()[0])}
		})
		if !reachesHost {
			x.sim.PartitionOneWay(name, "host")
		}
		entrance, listener := vatwork.Find[api.Front](client, "front").Get(ctx, ""), api.NewReceiver(new(hearer))
		for range n {
			go entrance.Subscribe(ctx, listener)
			time.Sleep(10 * time.Millisecond)
		}
	}
}

func lobbyPage(x *lobby, ctx context.Context, n int) {
	pages := web.NewHandler(x.gateway, web.Options{})
	noError(x.T, web.Publish(pages, "hall", x.entrance, api.RegisterSchema))
	near, far := net.Pipe()
	server, conns := &http.Server{Handler: pages}, make(chan net.Conn, 1)
	conns <- far
	go server.Serve(pipeListener{conns, sync.OnceFunc(func() { close(conns) })})
	x.Cleanup(func() { server.Close() })
	dial := func(context.Context, string, string) (net.Conn, error) { return near, nil }
	client := &http.Client{Transport: &http.Transport{DialContext: dial}}
	c, _, err := websocket.Dial(ctx, "ws://localhost/hall", &websocket.DialOptions{HTTPClient: client})
	noError(x.T, err)
	go func() {
		defer c.CloseNow()
		for err := error(nil); err == nil; {
			_, _, err = c.Read(ctx)
		}
	}()
	for i := range n {
		noError(x.T, c.Write(ctx, websocket.MessageText, fmt.Appendf(nil, `["push",["pipeline",0,["subscribe"],[["export",-%d]]]]`, i+1)))
	}
}

// admitted returns how many of a new outsider's n subscriptions reach the hall.
func (x *lobby) admitted(ctx context.Context, subscribe outsider, n int) int {
	before := x.hall.news.Subscribers()
	subscribe(x, ctx, n)
	time.Sleep(time.Second)
	return x.hall.news.Subscribers() - before
}

// wantOpen checks that the gateway and a new outsider can still subscribe.
func (x *lobby) wantOpen(ctx context.Context, subscribe outsider) {
	x.Helper()
	if x.admitted(ctx, subscribe, 1) != 1 {
		x.Error("another outsider is refused")
	}
	own := func(*lobby, context.Context, int) { go x.direct.Subscribe(ctx, api.NewReceiver(new(hearer))) }
	if x.admitted(ctx, own, 1) != 1 {
		x.Error("the gateway's own call is refused")
	}
}

// TestOutsiderLeaksCalls lets one outsider subscribe without end through a gateway. The host refuses only that one.
func TestOutsiderLeaksCalls(t *testing.T) {
	longtests.Extra(t)
	for kind, subscribe := range map[string]outsider{"client": lobbyClient(true), "client behind a firewall": lobbyClient(false), "page": lobbyPage} {
		for _, route := range []string{"relay", "tail call", "intercepted tail call"} {
			t.Run(kind+"/"+route, func(t *testing.T) {
				nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
					x := newLobby(t, sim, vat.Limits{Calls: 20}, route)
					if n := x.admitted(t.Context(), subscribe, 30); n != 20 {
						t.Errorf("the outsider has %d subscriptions, want the limit of 20", n)
					}
					x.wantOpen(t.Context(), subscribe)
				})
			})
		}
	}
}

// TestManyHealthyOutsiders shows that a gateway's outsiders may together have more calls than one peer.
func TestManyHealthyOutsiders(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		x := newLobby(t, sim, vat.Limits{Calls: 20}, "relay")
		for i := range 12 {
			if n := x.admitted(t.Context(), []outsider{lobbyClient(true), lobbyClient(false), lobbyPage}[i%3], 10); n != 10 {
				t.Errorf("outsider %d has %d subscriptions, want 10", i, n)
			}
		}
	})
}

// TestOutsidersShareGateway lets several pages leak. Each gets less than the one before, and all room returns when they leave.
func TestOutsidersShareGateway(t *testing.T) {
	for name, limits := range map[string]vat.Limits{"Calls": {Calls: 64, Answers: 256}, "CallBytes": {CallBytes: 64 << 10}} {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				x, rounds := newLobby(t, sim, limits, "relay"), map[string]bool{}
				for range 2 {
					ctx, leave := context.WithCancel(t.Context())
					var counts strings.Builder
					for i, last := 0, 70; i < 4; i++ {
						n := x.admitted(ctx, lobbyPage, 70)
						if n <= 0 || n >= last {
							t.Errorf("page %d has %d subscriptions, want some, and fewer than %d", i, n, last)
						}
						last = n
						fmt.Fprint(&counts, n, " ")
					}
					x.wantOpen(ctx, lobbyPage)
					rounds[counts.String()] = true
					leave()
					time.Sleep(5 * time.Second)
				}
				if len(rounds) != 1 {
					t.Errorf("the two rounds differ: %v", rounds)
				}
			})
		})
	}
}
