package ops

import (
	"context"
	"net/url"
	"regexp"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/game/gameapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// A spectated is a match that passes each spectator to a function.
type spectated struct {
	gameapi.MatchServer
	spectate func(context.Context, gameapi.Spectator) error
}

func (m spectated) Spectate(ctx context.Context, s gameapi.Spectator) error {
	return m.spectate(ctx, s)
}

// A handoffScene has three nodes with dashboards. The node hub passes spectators on to the node arena, which calls them. The node
// front only watches.
type handoffScene struct {
	*nodetest.Simulation
	t                 *testing.T
	front, hub, arena *vatwork.Node
}

func newHandoffScene(t *testing.T, sim *nodetest.Simulation, atArena ...vatwork.PublishOption) *handoffScene {
	s := &handoffScene{sim, t, sim.Start("front", withDashboard), sim.Start("hub", withDashboard), sim.Start("arena", withDashboard)}
	arena := vatwork.Find[gameapi.Match](s.hub, "arena")
	check(t, vatwork.Publish(t.Context(), s.hub, "hub", gameapi.NewMatch(spectated{spectate: arena.Spectate})))
	see := func(ctx context.Context, x gameapi.Spectator) error { return x.See(ctx, "goal") }
	check(t, vatwork.Publish(t.Context(), s.arena, "arena", gameapi.NewMatch(spectated{spectate: see}), atArena...))
	return s
}

// dial connects a listening client. It returns the client, and a pattern for its short ID.
func (s *handoffScene) dial(host, name string) (*vatwork.Client, string) {
	client := s.Dial(host, func(c *vatwork.ClientConfig) {
		c.Name, c.Listen, c.Nodes = name, "127.0.0.1:7100", []string{string(s.hub.Vat().ID()) + "@" + s.hub.Vat().Addrs()[0]}
	})
	return client, client.Vat().ID().Short()
}

// spectate makes hub hand an object of from off to arena.
func (s *handoffScene) spectate(from vatwork.Finder) {
	s.t.Helper()
	x := gameapi.SpectatorFunc(func(context.Context, string) error { return nil })
	check(s.t, vatwork.Find[gameapi.Match](from, "hub").Spectate(s.t.Context(), x))
}

// Clients appear with their names, also after they have left, and on a node that they never connected to. A name is only text, and
// can't pass for that of a member or of another client.
func TestDashboardNamesClients(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s := newHandoffScene(t, sim)
		var patterns []string
		for _, c := range []struct{ host, name, shown string }{
			{"one", "worker", "worker"}, {"two", "worker", "worker"}, {"three", "hub", "hub"},
			{"four", "<b>x</b>", "<b>x</b>"}, {"five", "עובד", "\u2068עובד\u2069"},
		} {
			client, id := s.dial(c.host, c.name)
			s.spectate(client)
			check(t, client.Close())
			patterns = append(patterns, "hub hands "+id+" “"+regexp.QuoteMeta(c.shown)+"”'s object to arena")
		}
		time.Sleep(time.Minute)
		for _, node := range []*vatwork.Node{s.front, s.arena} {
			want := openView(t, node, "8080/handoffs")
			time.Sleep(3 * time.Second)
			want(patterns...)
		}
	})
}

// The page of references links to the handoffs between three vats, and has only the IDs of clients.
func TestDashboardFiltersByClientID(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s := newHandoffScene(t, sim)
		client, id := s.dial("worker", "worker")
		s.spectate(client)
		want := openView(t, s.arena, "8080/handoffs?"+url.Values{"recipient": {"arena"}, "introducer": {"hub"}, "host": {id}}.Encode())
		time.Sleep(3 * time.Second)
		want("hub hands " + id + " “worker”'s object to arena")
	})
}

// A method has its name if the node that shows it or the node that has called it has the schema, however that was registered.
func TestDashboardNamesMethods(t *testing.T) {
	for _, where := range []string{"nowhere", "caller", "viewer, afterward"} {
		t.Run(where, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				var options []vatwork.PublishOption
				if where == "caller" {
					options = append(options, vatwork.WithSchema(gameapi.RegisterSchema))
				}
				s := newHandoffScene(t, sim, options...)
				client, _ := s.dial("worker", "worker")
				want := openView(t, s.front, "8080/handoffs")
				time.Sleep(3 * time.Second)
				s.spectate(client)
				time.Sleep(3 * time.Second)
				if where == "viewer, afterward" {
					s.front.Vat().AddSchemas(gameapi.RegisterSchema)
					time.Sleep(3 * time.Second)
				}
				if where == "nowhere" {
					want(`call \d+ 0x[0-9a-f]+\.1 on import .* arena calls a method at`)
				} else {
					want(`call \d+ spectate on import .* arena calls see at`)
				}
			})
		})
	}
}

// If the link to a host is cut, the caller shows why it can't reach the host, and the introducer shows why it proxies.
func TestDashboardExplainsProxiedCalls(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s := newHandoffScene(t, sim)
		client, id := s.dial("worker", "worker")
		sim.PartitionOneWay("arena", "worker")
		s.spectate(client)
		s.spectate(client)
		atArena, atHub := openView(t, s.arena, "8080/handoffs"), openView(t, s.hub, "8080/handoffs")
		time.Sleep(3 * time.Second)
		route := "arena → hub → " + id + " “worker”"
		atArena(`This node cannot reach the host 2 ` + route + ` cannot reach ` + id + `: .*no connection within 2s`)
		atHub(`The caller could not connect to the host 2 ` + route)
	})
}

// The same holds for a host whose session is open, but silent.
func TestDashboardExplainsSilentHost(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s := newHandoffScene(t, sim)
		s.spectate(s.front)
		sim.PartitionOneWay("arena", "front")
		time.Sleep(5 * time.Second)
		// The first callback is sent into the cut, and waits there.
		ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
		defer cancel()
		x := gameapi.SpectatorFunc(func(context.Context, string) error { return nil })
		if vatwork.Find[gameapi.Match](s.front, "hub").Spectate(ctx, x) == nil {
			t.Fatal("a callback has crossed the cut")
		}
		s.spectate(s.front)
		want := openView(t, s.arena, "8080/handoffs")
		time.Sleep(3 * time.Second)
		want(`This node cannot reach the host 1 arena → hub → front front \(\w+\) has not answered within 5s`)
	})
}

// If two members can't reach each other, the member that forwards calls between them shows why it has to proxy their results.
func TestDashboardExplainsProxiedResults(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		caller, hub, host := sim.Start("caller"), sim.Start("hub", withDashboard), sim.Start("host")
		sim.PartitionOneWay("caller", "host")
		check(t, call(idle.serveAs(t, sim, "plain", host, hub), "", time.Minute))
		target, err := vatwork.Lookup[greeting.Greeter](t.Context(), hub, "plain")
		check(t, err)
		forward := program(func(ctx context.Context, _ string) error { return greetInTail(ctx, target) })
		x := forward.serveAs(t, sim, "actor", hub, caller)
		for range 3 {
			check(t, call(x, "", time.Minute))
			time.Sleep(10 * time.Second)
		}
		want := openView(t, hub, "8080/handoffs")
		time.Sleep(3 * time.Second)
		want(`The host and the caller have no connection \d+ caller → hub → host`)
	})
}

// A handoff that ended before anybody looked is done only if its host has completed it. The recipient can't tell, because it has
// left, and the host needs no dashboard of its own.
func TestDashboardShowsOutcomeWithoutRecipient(t *testing.T) {
	for outcome, isCut := range map[string]bool{"done": false, "outcome unknown": true} {
		t.Run(outcome, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				ctx, carol, bob, alice := t.Context(), sim.Start("carol"), sim.Start("bob", withDashboard), sim.Start("alice")
				match := gameapi.NewMatch(spectated{spectate: func(context.Context, gameapi.Spectator) error { return nil }})
				check(t, vatwork.Publish(ctx, carol, "match", match))
				check(t, vatwork.Publish(ctx, bob, "lobby", gameapi.LobbyFunc(func(ctx context.Context, _ string) (gameapi.Match, error) {
					return vatwork.Lookup[gameapi.Match](ctx, bob, "match")
				})))
				if isCut {
					sim.PartitionOneWay("alice", "carol")
				}
				check(t, vatwork.Find[gameapi.Lobby](alice, "lobby").Match(ctx, "").Resolve(ctx))
				sim.Kill(alice)
				want := openView(t, bob, "8080/handoffs")
				time.Sleep(3 * time.Second)
				want("bob hands carol's object to alice " + outcome)
			})
		})
	}
}

// greetInTail makes a tail call of Greet for a method that ignores the greeting, and returns "" itself.
func greetInTail(ctx context.Context, g greeting.Greeter) error {
	method := greeting.GreeterMethods(nil, nil)[0].Method
	return ref.Run(ref.Begin(vat.Tail(ctx), g.Ref, &method, capnp.ObjectSize{}, 0))
}
