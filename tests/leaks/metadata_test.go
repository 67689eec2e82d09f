package leaks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/telemetry"
)

// A spy reports the metadata of its calls.
type spy chan map[string]string

func (s spy) desk() desk {
	return desk{ask: func(ctx context.Context, _ string) (string, error) {
		s <- vat.Metadata(ctx)
		return "", nil
	}}
}

// want checks the program's metadata of the next call.
func (s spy) want(t *testing.T, route string, err error, want map[string]string) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", route, err)
	}
	got := <-s
	maps.DeleteFunc(got, func(key, _ string) bool { return strings.HasPrefix(key, "vatwork-") })
	if !maps.Equal(got, want) {
		t.Errorf("%s: the host gets %v, want %v", route, got, want)
	}
}

// A room introduces callers to the object of its latest visitor, or passes their calls on to it.
type room struct {
	node    *vatwork.Node
	visitor Desk
}

func startRoom(t *testing.T, sim *nodetest.Simulation, set ...func(*vatwork.Config)) *room {
	r := &room{node: sim.Start("a", set...)}
	x := NewDesk(desk{
		join: func(_ context.Context, other Desk) error { r.visitor = other; return nil },
		open: func(context.Context, string) (Desk, error) { return r.visitor, nil },
		ask:  func(ctx context.Context, how string) (string, error) { return r.passOn(ctx, how) },
		tell: func(ctx context.Context, _ string) error {
			return r.visitor.Tell(vat.Tail(vat.WithMetadata(ctx, "own", "3")), "")
		},
	})
	check(t, vatwork.Publish(t.Context(), r.node, "room", x))
	vatwork.PublishFor(r.node, "lobby", func(context.Context, transport.VatID) (Desk, error) { return x, nil })
	return r
}

func (r *room) passOn(ctx context.Context, how string) (string, error) {
	to, ctx := r.visitor, vat.WithMetadata(ctx, "own", "3")
	switch how {
	case "timeout":
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Minute)
		defer cancel()
	case "interceptor":
		to = vat.Intercept(r.node.Vat(), to, pass)
	case "second method":
		to = NewDesk(desk{ask: func(ctx context.Context, _ string) (string, error) {
			return r.visitor.Ask(vat.Tail(vat.WithMetadata(ctx, "own", vat.Metadata(ctx)["own"])), "")
		}})
	}
	return to.Ask(vat.Tail(ctx), "")
}

func pass(ctx context.Context, _ vat.ClientCall, next func(context.Context) error) error {
	return next(ctx)
}

// dialLobby connects a client that only PublishFor admits.
func (r *room) dialLobby(t *testing.T, set ...func(*vatwork.ClientConfig)) *vatwork.Client {
	cfg := vatwork.ClientConfig{Nodes: []string{fmt.Sprintf("%s@%s", r.node.Vat().ID(), r.node.Vat().Addrs()[0])}}
	for _, f := range set {
		f(&cfg)
	}
	client := must(vatwork.Dial(t.Context(), cfg))
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// dial connects a program of the given kind, and returns the room as that program finds it.
func (r *room) dial(t *testing.T, sim *nodetest.Simulation, kind, name string, set ...func(*vatwork.ClientConfig)) (Desk, *vat.Vat) {
	if strings.HasPrefix(kind, "listening") {
		set = append(set, listening)
	}
	var at vatwork.Finder
	switch {
	case kind == "member":
		at = sim.Start(name)
	case strings.HasSuffix(kind, "allowlisted"):
		at = sim.Dial(name, set...)
	default:
		client := r.dialLobby(t, set...)
		return vatwork.Find[Desk](client, "lobby"), client.Vat()
	}
	return vatwork.Find[Desk](at, "room"), at.Vat()
}

var hostKinds = []string{"member", "allowlisted", "listening allowlisted", "guest", "listening guest"}

func withToken(c *vatwork.ClientConfig) {
	c.Metadata = map[string]string{"config": "1", "call": "overridden"}
}

// TestMetadataOnEachRoute shows that what a host gets depends only on who it is. A client has metadata in its configuration, and sets
// more for one call. A method that passes the call on adds its own.
func TestMetadataOnEachRoute(t *testing.T) {
	for _, kind := range hostKinds {
		for _, setup := range []string{"default", "guest caller", "intercepted caller", "proxy calls"} {
			t.Run(kind+"/"+setup, func(t *testing.T) {
				if setup != "default" {
					longtests.Extra(t)
				}
				nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) { checkRoutes(t, sim, kind, setup) })
			})
		}
	}
}

func checkRoutes(t *testing.T, sim *nodetest.Simulation, kind, setup string) {
	r, seen := startRoom(t, sim, func(c *vatwork.Config) { c.ProxyCalls = setup == "proxy calls" }), make(spy, 100)
	ofHost, host := r.dial(t, sim, kind, "host")
	check(t, ofHost.Join(t.Context(), NewDesk(seen.desk())))
	callerKind := "allowlisted"
	if setup == "guest caller" {
		callerKind = "guest"
	}
	room, caller := r.dial(t, sim, callerKind, "alice", withToken, func(c *vatwork.ClientConfig) {
		if setup == "intercepted caller" {
			c.ClientInterceptors = []vat.ClientInterceptor{pass}
		}
	})
	direct, inherited := map[string]string{"call": "2"}, map[string]string{"own": "3"}
	if !strings.HasSuffix(kind, "guest") {
		direct["config"] = "1"
		maps.Copy(inherited, direct)
	}
	ctx := vat.WithMetadata(t.Context(), "call", "2")
	ask := func(x Desk, text string) error { _, err := x.Ask(ctx, text); return err }
	for _, how := range []string{"tail call", "timeout", "interceptor", "second method"} {
		seen.want(t, how, ask(room, how), inherited)
	}
	seen.want(t, "tail call in a message", room.Tell(vat.OneWay(ctx), ""), inherited)
	visitor := room.Open(ctx, "")
	seen.want(t, "pipelined", ask(visitor, ""), direct)
	time.Sleep(time.Second)
	if isDirect := vat.HostOf(caller, visitor) == host.ID(); isDirect != (kind == "member" || strings.HasPrefix(kind, "listening")) {
		t.Errorf("the caller reaches the host directly: %t", isDirect)
	}
	narrowed, _, err := vat.Narrow(ctx, caller, visitor)
	check(t, err)
	for name, x := range map[string]Desk{"resolved": visitor, "narrowed": narrowed} {
		seen.want(t, name, ask(x, ""), direct)
		for range 5 { // Several share a batch or a bundle.
			check(t, x.Tell(vat.OneWay(ctx), ""))
		}
		for range 5 {
			check(t, x.Push(ctx, ""))
		}
		for range 10 {
			seen.want(t, name+" message or item", nil, direct)
		}
		seen.want(t, name+" after a stream", ask(x, ""), direct)
	}
}

// TestMetadataInCallbacks lets a listening worker call back on the connection that its caller has made.
func TestMetadataInCallbacks(t *testing.T) {
	for kind, want := range map[string]map[string]string{
		"allowlisted": {"config": "1", "call": "2"}, "member": {"config": "1", "call": "2"}, "guest": {"call": "2"},
	} {
		t.Run(kind, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				r, seen := startRoom(t, sim), make(spy, 1)
				ofWorker, worker := r.dial(t, sim, "listening allowlisted", "worker", withToken)
				check(t, ofWorker.Join(t.Context(), NewDesk(desk{join: func(ctx context.Context, other Desk) error {
					return other.Tell(vat.WithMetadata(ctx, "call", "2"), "")
				}})))
				room, user := r.dial(t, sim, kind, "user")
				job := room.Open(t.Context(), "")
				seen.want(t, "pipelined", job.Join(t.Context(), NewDesk(seen.desk())), want)
				time.Sleep(time.Second)
				seen.want(t, "direct", job.Join(t.Context(), NewDesk(seen.desk())), want)
				if vat.HostOf(user, job) != worker.ID() {
					t.Error("the job wasn't handed off")
				}
			})
		})
	}
}

// TestGuestCannotVouch lets a guest introduce a client to an accomplice that looks like a node.
func TestGuestCannotVouch(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		r, seen := startRoom(t, sim), make(spy, 1)
		key := must(transport.NewIdentity())
		accomplice := must(vat.New(vat.Config{
			Network: must(transport.ListenTLS(":0", key, transport.Config{Logger: r.node.Logger()})), Offer: NewDesk(seen.desk()),
		}))
		defer kernel.Of(accomplice).Abort()
		ofGuest, guest := r.dial(t, sim, "listening guest", "guest")
		bait := vat.Bootstrap[Desk](t.Context(), guest, accomplice.ID(), accomplice.Addrs()...)
		check(t, bait.Resolve(t.Context()))
		check(t, ofGuest.Join(t.Context(), NewDesk(desk{open: func(context.Context, string) (Desk, error) { return bait, nil }})))
		room, alice := r.dial(t, sim, "allowlisted", "alice", withToken)
		ofAlice := room.Open(t.Context(), "")
		check(t, ofAlice.Resolve(t.Context()))
		ofAlice = ofAlice.Open(t.Context(), "")
		for range 2 {
			seen.want(t, "introduced by a guest", ofAlice.Tell(t.Context(), ""), map[string]string{})
			time.Sleep(time.Second)
		}
		if vat.HostOf(alice, ofAlice) != accomplice.ID() {
			t.Error("the reference wasn't handed off")
		}
	})
}

// TestInheritedHeaders shows what a guest gets of the runtime's own metadata: the IDs of the trace, but not the state that the
// caller has put into it. A call with an inherited idempotency key still fails, instead of running without one.
func TestInheritedHeaders(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		r, seen := startRoom(t, sim, func(c *vatwork.Config) {
			c.Telemetry = must(telemetry.New(telemetry.Config{TracerProvider: sdktrace.NewTracerProvider()}))
		}), make(spy, 1)
		ofGuest, guest := r.dial(t, sim, "guest", "guest")
		received := tap(guest)
		check(t, ofGuest.Join(t.Context(), NewDesk(seen.desk())))
		room, _ := r.dial(t, sim, "allowlisted", "alice")
		ctx := vat.WithMetadata(t.Context(), "traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
		must(room.Ask(vat.WithMetadata(ctx, "tracestate", "user=alice"), "timeout"))
		if got := <-seen; !strings.Contains(got["traceparent"], "0af7651916cd43dd") || got["tracestate"] != "" {
			t.Errorf("the guest gets %v", got)
		}
		serve(t, r.node, saved.ServeOptions{}, desk{ask: r.passOn})
		_, err := desks.At(r.node, "front").Ask(vat.WithIdempotencyKey(t.Context(), "order-17"), "")
		if text := received.String(); !errors.Is(err, vat.KeyUnsupported) || strings.Contains(text, "order-17") || strings.Contains(text, "forwarders") {
			t.Errorf("the keyed call returns %v, and the guest has received %q", err, text)
		}
	})
}

// TestLocalClientMetadata sends metadata through a node's control socket, in both directions.
func TestLocalClientMetadata(t *testing.T) {
	node, seen := nodetest.New(t).Start("a"), make(spy, 1)
	x := seen.desk()
	x.join = func(ctx context.Context, other Desk) error { return other.Tell(vat.WithMetadata(ctx, "own", "3"), "") }
	check(t, vatwork.Publish(t.Context(), node, "room", NewDesk(x)))
	cfg := vatwork.ClientConfig{Data: node.Data()}
	withToken(&cfg)
	client := must(vatwork.Dial(t.Context(), cfg))
	defer client.Close()
	room, ctx := vatwork.Find[Desk](client, "room"), vat.WithMetadata(t.Context(), "call", "2")
	seen.want(t, "call", room.Tell(ctx, ""), map[string]string{"config": "1", "call": "2"})
	seen.want(t, "message", room.Tell(vat.OneWay(ctx), ""), map[string]string{"config": "1", "call": "2"})
	seen.want(t, "callback", room.Join(ctx, NewDesk(seen.desk())), map[string]string{"own": "3"})
}
