package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/transport"
)

// patience is how long a test waits for an event before it fails.
const patience = 30 * time.Second

// testNode is a node that records its callbacks in order.
type testNode struct {
	*Node
	t   *testing.T
	saw chan string
}

// start starts a node, and closes it when the test ends.
func start(t *testing.T, cfg Config) *testNode {
	t.Helper()
	w := &testNode{t: t, saw: make(chan string, 100)}
	cfg.OnJoin = func(id transport.VatID) { w.saw <- "join " + string(id) }
	cfg.OnLeave = func(id transport.VatID) { w.saw <- "leave " + string(id) }
	cfg.OnExpelled = func(id transport.VatID, reason string) { w.saw <- "expelled " + string(id) }
	cfg.OnFailed = func(id transport.VatID, reason string) {
		if reason == "" {
			t.Errorf("%s failed for no reason", id)
		}
		w.saw <- "failed " + string(id)
	}
	n, err := Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	w.Node = n
	t.Cleanup(w.close)
	return w
}

func (w *testNode) close() {
	if err := w.Close(); err != nil {
		w.t.Error(err)
	}
}

// sees waits for the next callbacks, and checks them.
func (w *testNode) sees(want ...string) {
	w.t.Helper()
	for _, one := range want {
		select {
		case got := <-w.saw:
			if got != one {
				w.t.Fatalf("%s: got %q, want %q", w.name, got, one)
			}
		case <-time.After(patience):
			w.t.Fatalf("%s: no %q", w.name, one)
		}
	}
}

// waits waits until all these vats are alive.
func (w *testNode) waits(ids ...transport.VatID) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	if err := w.WaitFor(ctx, ids...); err != nil {
		w.t.Fatal(err)
	}
}

// until waits until pleases returns true. It calls pleases again after each change of the directory.
func (w *testNode) until(what string, pleases func() bool) {
	w.t.Helper()
	deadline := time.After(patience)
	for {
		w.mu.RLock()
		changed := w.changed
		w.mu.RUnlock()
		if pleases() {
			return
		}
		select {
		case <-changed:
		case <-deadline:
			w.t.Fatalf("%s: never %s; members %+v", w.name, what, w.Members())
		}
	}
}

// onOwnHost gives a node a simulated host with its name, so that faults can single it out. Other nodes share one host.
func onOwnHost(world *sim.World) func(*Config) {
	return func(c *Config) { _, _, c.Logger = world.Boot(c.Name) }
}

// three starts alice, bob and carol, and waits until they know each other.
func three(t *testing.T, change func(*Config)) (alice, bob, carol *testNode) {
	t.Helper()
	var all []*testNode
	var ids []transport.VatID
	for i, name := range []string{"alice", "bob", "carol"} {
		cfg := configOf(name)
		cfg.Addresses = []string{fmt.Sprintf("tcp!127.0.0.1:%d", 4711+i)}
		if change != nil {
			change(&cfg)
		}
		if i > 0 {
			cfg.Join = []string{all[0].GossipAddr()}
		}
		all, ids = append(all, start(t, cfg)), append(ids, cfg.ID)
	}
	for i, w := range all {
		w.waits(ids...)
		got := []string{<-w.saw, <-w.saw}
		want := []string{"join " + string(ids[(i+1)%3]), "join " + string(ids[(i+2)%3])}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Fatalf("%s: got %q, want %q", w.name, got, want)
		}
	}
	return all[0], all[1], all[2]
}

func TestNodesJoin(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*Config)
	}{
		{"keys", nil},
		{"unencrypted", func(c *Config) { c.Keys, c.Open = nil, true }},
		{"plain", func(c *Config) { c.ID, c.Sign = transport.VatID("plain:"+c.Name), nil }},
		{"ipv6", func(c *Config) { c.Bind = "[::1]:0" }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.name == "ipv6" {
				if l, err := net.Listen("tcp", "[::1]:0"); err != nil {
					t.Skip("no IPv6 loopback:", err)
				} else {
					l.Close()
				}
			}
			alice, bob, carol := three(t, tt.change)
			for _, w := range []*testNode{alice, bob, carol} {
				for i, of := range []*testNode{alice, bob, carol} {
					want := []string{fmt.Sprintf("tcp!127.0.0.1:%d", 4711+i)}
					if got := w.Addresses(of.id); !slices.Equal(got, want) {
						t.Errorf("%s: %s is at %v, want %v", w.name, of.name, got, want)
					}
					if id, ok := w.Lookup(of.name); !ok || id != of.id {
						t.Errorf("%s: %s is %q", w.name, of.name, id)
					}
				}
				if got := w.Refused(); len(got) != 0 {
					t.Errorf("%s refused %v", w.name, got)
				}
			}
			if _, ok := alice.Lookup("dave"); ok || alice.Addresses("plain:dave") != nil {
				t.Error("found dave")
			}
		})
	}
}

func TestMemberCrashed(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
		alice, bob, carol := three(t, nil)
		bob.close()
		alice.sees("failed " + string(bob.id))
		carol.sees("failed " + string(bob.id))
		if got := alice.Addresses(bob.id); got != nil {
			t.Errorf("bob still is at %v", got)
		}
		// No second callback follows: the next one is about carol.
		if err := carol.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		alice.sees("leave " + string(carol.id))
		states := map[string]State{}
		for _, m := range alice.Members() {
			states[m.Name] = m.State
		}
		if states["alice"] != Alive || states["bob"] != Failed || states["carol"] != Left {
			t.Errorf("got %v", states)
		}
	})
}

func TestMemberLeft(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
		alice, bob, carol := three(t, nil)
		if err := bob.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		bob.close()
		alice.sees("leave " + string(bob.id))
		carol.sees("leave " + string(bob.id))
		if _, ok := alice.Lookup("bob"); ok || alice.Addresses(bob.id) != nil {
			t.Error("bob is still handed out")
		}
		// No failure follows: the next callback is about carol.
		carol.close()
		alice.sees("failed " + string(carol.id))
		if err := bob.Leave(t.Context()); !errors.Is(err, ErrClosed) {
			t.Errorf("leave after close: %v", err)
		}
		if err := bob.WaitFor(t.Context(), alice.id, "plain:nobody"); !errors.Is(err, ErrClosed) {
			t.Errorf("wait after close: %v", err)
		}
		if err := bob.Close(); err != nil {
			t.Errorf("second close: %v", err)
		}
	})
}

func TestLeaveAlone(t *testing.T) {
	alice := start(t, configOf("alice"))
	if err := alice.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := alice.Addresses(alice.id); got != nil {
		t.Errorf("alice is at %v", got)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := alice.Leave(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestWaitForCanceled(t *testing.T) {
	alice := start(t, configOf("alice"))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := alice.WaitFor(ctx, alice.id, "plain:bob", "plain:carol")
	if !errors.Is(err, context.Canceled) || err.Error() != "cluster: still missing bob, carol: context canceled" {
		t.Errorf("got %v", err)
	}
}

// TestRestart crashes a vat and starts it again: before and after the others have noticed, on the
// same gossip port and on another one.
func TestRestart(t *testing.T) {
	for _, tt := range []struct {
		name              string
		samePort, noticed bool
	}{
		{"same port, unnoticed", true, false},
		{"same port, noticed", true, true},
		{"other port, unnoticed", false, false},
		{"other port, noticed", false, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
				alice, bob, carol := three(t, nil)
				at := bob.GossipAddr()
				if !tt.samePort {
					at = "127.0.0.1:0"
				}
				bob.close()
				if tt.noticed {
					alice.sees("failed " + string(bob.id))
					carol.sees("failed " + string(bob.id))
				}
				cfg := configOf("bob")
				cfg.Bind, cfg.Join, cfg.Addresses = at, []string{alice.GossipAddr()}, []string{"tcp!127.0.0.1:5000"}
				start(t, cfg)
				for _, w := range []*testNode{alice, carol} {
					if !tt.noticed {
						w.sees("failed " + string(bob.id))
					}
					w.sees("join " + string(bob.id))
					w.until("bob at his new address", func() bool {
						return slices.Equal(w.Addresses(bob.id), cfg.Addresses)
					})
				}
			})
		})
	}
}

// TestRestartUnnoticed starts a vat again at another address. The others never probe the former
// run.
func TestRestartUnnoticed(t *testing.T) {
	alice, bob, carol := three(t, unprobed)
	bob.close()
	cfg := configOf("bob")
	cfg.Join, cfg.Addresses = []string{alice.GossipAddr()}, []string{"tcp!127.0.0.1:5000"}
	start(t, cfg)
	alice.sees("failed "+string(bob.id), "join "+string(bob.id))
	if got := alice.Addresses(bob.id); !slices.Equal(got, cfg.Addresses) {
		t.Errorf("bob is at %v", got)
	}
	carol.sees("failed "+string(bob.id), "join "+string(bob.id))
}

// TestFormerRunFound lets memberlist notice that the former run of a restarted vat is dead. The newer run stays a member
// if memberlist then accepts it.
func TestFormerRunFound(t *testing.T) {
	for _, tt := range []struct {
		name     string
		accepted bool
		want     State
	}{
		{"newer run accepted", true, Alive},
		{"newer run dead", false, Failed},
	} {
		t.Run(tt.name, func(t *testing.T) {
			alice, bob := listener(Config{}), newTestIdentity("bob")
			defer alice.stop()
			run := func(port uint16, seq uint64) *memberlist.Node {
				at := netip.AddrPortFrom(loopback.Addr(), port)
				peer := &memberlist.Node{Name: "bob", Addr: at.Addr().AsSlice(), Port: port, Meta: bob.says("bob", at, seq).encode()}
				if err := alice.admit(peer); err != nil {
					t.Fatal(err)
				}
				return peer
			}
			stateOf := func() State { return alice.dir.names["bob"].state }
			former := run(4711, 1)
			alice.join(former)
			newer := run(4712, 2)
			alice.joinEarly(former, newer)
			e := alice.dir.names["bob"]
			alice.depart(former, Failed)
			if got := stateOf(); got != Alive {
				t.Errorf("bob is %v when his former run is found dead, want %v", got, Alive)
			}
			if tt.accepted {
				alice.join(newer)
			}
			alice.departUnlessAccepted(e, Failed)
			if got := stateOf(); got != tt.want {
				t.Errorf("bob is %v in the end, want %v", got, tt.want)
			}
		})
	}
}

func TestStartNameTaken(t *testing.T) {
	alice := start(t, configOf("alice"))
	cfg := configOf("mallory")
	cfg.Name, cfg.Join = "alice", []string{alice.GossipAddr()}
	_, err := Start(t.Context(), cfg)
	var refusal *refusalError
	if !errors.As(err, &refusal) || refusal.Cause != causeNameTaken {
		t.Errorf("got %v", err)
	}
	if id, _ := alice.Lookup("alice"); id != alice.id {
		t.Errorf("alice is %s", id)
	}
}

func TestJoinNoAnswer(t *testing.T) {
	alice := start(t, configOf("alice"))
	alice.close()
	cfg := configOf("bob")
	cfg.Join = []string{alice.GossipAddr()}
	if n, err := Start(t.Context(), cfg); err == nil {
		t.Error("joined nobody", n.Close())
	}
	// It is enough if one of the seeds answers.
	carol := start(t, configOf("carol"))
	cfg.Join = append(cfg.Join, carol.GossipAddr())
	start(t, cfg).waits(carol.id)
}

// TestCallbackBlocked blocks a callback. The directory still changes, and the next callback runs afterwards.
func TestCallbackBlocked(t *testing.T) {
	entered, release := make(chan struct{}), make(chan struct{})
	cfg := configOf("alice")
	cfg.OnJoin = func(transport.VatID) {
		entered <- struct{}{}
		<-release
	}
	alice, err := Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"bob", "carol"} {
		other := configOf(name)
		other.Join = []string{alice.GossipAddr()}
		start(t, other)
	}
	<-entered
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := alice.WaitFor(ctx, newTestIdentity("bob").id, newTestIdentity("carol").id); err != nil {
		t.Error(err)
	}
	close(release)
	<-entered
	if err := alice.Close(); err != nil {
		t.Error(err)
	}
}

// TestClosePorts starts a node on the port of a closed one.
func TestClosePorts(t *testing.T) {
	alice := start(t, configOf("alice"))
	alice.close()
	cfg := configOf("bob")
	cfg.Bind = alice.GossipAddr()
	if got := start(t, cfg).GossipAddr(); got != alice.GossipAddr() {
		t.Errorf("got %s", got)
	}
}

// A Node is a directory for vats.
var _ interface {
	Addresses(id transport.VatID) []string
} = (*Node)(nil)

// TestTransportIdentity starts a node with the identity of a transport.
func TestTransportIdentity(t *testing.T) {
	identity, err := transport.NewIdentity()
	if err != nil {
		t.Fatal(err)
	}
	alice, cfg := start(t, configOf("alice")), configOf("bob")
	cfg.ID, cfg.Sign, cfg.Join = identity.ID(), identity.Sign, []string{alice.GossipAddr()}
	start(t, cfg)
	alice.sees("join " + string(identity.ID()))
}
