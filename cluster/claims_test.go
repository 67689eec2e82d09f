package cluster

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// soon is how long the cluster may take, in fake time, to accept another vat with the name of a killed one.
const soon = 20 * time.Second

// startAs starts a node with a key and a name that need not belong together.
func startAs(t *testing.T, key, name, bind string, join ...string) *testNode {
	t.Helper()
	cfg, p := configOf(name), newTestIdentity(key)
	cfg.ID, cfg.Sign, cfg.Bind, cfg.Join, cfg.Timing = p.id, p.sign, bind, join, LANTiming()
	return start(t, cfg)
}

// TestLostKey kills members, and starts them again without their keys. The others accept them soon.
func TestLostKey(t *testing.T) {
	const anyPort = "127.0.0.1:0"
	for _, tt := range []struct {
		name string
		at   func(bob, carol string) (newBob, newCarol string) // gossip addresses; "" if the node was not killed
	}{
		{"same address", func(bob, carol string) (string, string) { return bob, "" }},
		{"another address", func(bob, carol string) (string, string) { return anyPort, "" }},
		{"two at once", func(bob, carol string) (string, string) { return bob, carol }},
		{"two at once, with each other's address", func(bob, carol string) (string, string) { return carol, bob }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
				alice := startAs(t, "alice", "alice", anyPort)
				dave := startAs(t, "dave", "dave", anyPort, alice.GossipAddr())
				bob := startAs(t, "bob", "bob", anyPort, alice.GossipAddr())
				carol := startAs(t, "carol", "carol", anyPort, alice.GossipAddr())
				time.Sleep(time.Minute)
				newBob, newCarol := tt.at(bob.GossipAddr(), carol.GossipAddr())
				bob.close()
				if newCarol != "" {
					carol.close()
				}
				began := time.Now()
				heirs := []*testNode{startAs(t, "bob's heir", "bob", newBob, alice.GossipAddr())}
				if newCarol != "" {
					heirs = append(heirs, startAs(t, "carol's heir", "carol", newCarol, alice.GossipAddr()))
				}
				for _, heir := range heirs {
					for _, w := range []*testNode{alice, dave} {
						w.waits(heir.id)
						if id, _ := w.Lookup(heir.name); id != heir.id {
							t.Errorf("%s: Lookup(%s) = %s, want the heir", w.name, heir.name, id.Short())
						}
					}
				}
				took := time.Since(began)
				t.Logf("accepted after %v", took)
				if took > soon {
					t.Errorf("the cluster took %v to accept %d vats, want at most %v", took, len(heirs), soon)
				}
				time.Sleep(time.Minute)
				for _, heir := range heirs {
					if err := heir.Accepted(); err != nil {
						t.Errorf("%s: Accepted() = %v, want nil once others know it", heir.name, err)
					}
				}
			})
		})
	}
}

// TestLostKeyOfFirstNode kills the first node of a cluster, and starts it again without its key and its contacts. It knows nobody, so
// the others have to notice.
func TestLostKeyOfFirstNode(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
		alice := startAs(t, "alice", "alice", "127.0.0.1:0")
		var others []*testNode
		for _, name := range []string{"bob", "carol", "dave", "erin"} {
			others = append(others, startAs(t, name, name, "127.0.0.1:0", alice.GossipAddr()))
		}
		time.Sleep(longtests.Pick(time.Minute, time.Minute+rand.N(30*time.Second)))
		alice.close()
		began := time.Now()
		heir := startAs(t, "heir", "alice", alice.GossipAddr())
		for _, w := range others {
			w.waits(heir.id)
		}
		took := time.Since(began)
		t.Logf("accepted after %v", took)
		if took > soon {
			t.Errorf("the cluster took %v to accept the new first node, want at most %v", took, soon)
		}
	})
}

// TestStrangerClaims lets a stranger announce the name of a live member, at the address of the member and at another one. The
// member keeps its name.
func TestStrangerClaims(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
		alice, bob, carol := three(t, nil)
		mallory := newTestIdentity("mallory")
		for _, at := range []string{bob.GossipAddr(), carol.GossipAddr(), "127.0.0.1:9"} {
			gossip := netip.MustParseAddrPort(at)
			peer := &memberlist.Node{
				Name: "bob", Addr: gossip.Addr().AsSlice(), Port: gossip.Port(), Meta: mallory.says("bob", gossip, 1).encode(),
			}
			for range 10 {
				var refusal *refusalError
				if err := alice.admit(peer); !errors.As(err, &refusal) || refusal.Cause != causeNameTaken {
					t.Errorf("admit(mallory as bob at %s) = %v, want %v", at, err, causeNameTaken)
				}
				time.Sleep(examinePause)
			}
		}
		if id, _ := alice.Lookup("bob"); id != bob.id {
			t.Errorf("Lookup(bob) = %s, want bob", id.Short())
		}
		select {
		case got := <-alice.saw:
			t.Errorf("alice saw %q, want nothing", got)
		default:
		}
	})
}

// TestPartitionedKeepsName cuts bob off. Another vat with his name has to wait, and bob keeps the name if he is back in time.
func TestPartitionedKeepsName(t *testing.T) {
	longtests.Extra(t)
	sim.Run(t, 1, func(t *testing.T, world *sim.World) {
		alice, bob, carol := three(t, onOwnHost(world))
		world.Network.Partition("bob")
		alice.sees("failed " + string(bob.id))
		heir := startAs(t, "heir", "bob", "127.0.0.1:0", carol.GossipAddr())
		time.Sleep(NameHold / 3)
		var refusal *refusalError
		if err := heir.Accepted(); !errors.As(err, &refusal) || !strings.Contains(err.Error(), bob.id.Short()) {
			t.Errorf("Accepted() while bob is cut off = %v, want a refusal that names him", err)
		}
		world.Network.Heal()
		alice.waits(bob.id)
		time.Sleep(2 * NameHold)
		for _, w := range []*testNode{alice, carol} {
			if id, _ := w.Lookup("bob"); id != bob.id {
				t.Errorf("%s: Lookup(bob) = %s, want the one who was cut off", w.name, id.Short())
			}
		}
		if err := heir.Accepted(); err == nil {
			t.Error("Accepted() = nil once bob is back, want a refusal")
		}
		for len(alice.saw) > 0 {
			<-alice.saw
		}
		if err := heir.Leave(t.Context()); err != nil {
			t.Error(err)
		}
		heir.close()
		time.Sleep(NameHold)
		if len(alice.saw) > 0 {
			t.Errorf("alice saw %q when the other bob left, want nothing", <-alice.saw)
		}
	})
}

// TestGoodbyeFreesName lets a member leave whose address cannot be reached afterwards, like that of a deleted pod. Another vat
// with its name is accepted at once.
func TestGoodbyeFreesName(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, world *sim.World) {
		alice, bob, carol := three(t, onOwnHost(world))
		if err := bob.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		world.Network.Partition("bob")
		bob.close()
		for _, w := range []*testNode{alice, carol} {
			w.sees("leave " + string(bob.id))
		}
		began := time.Now()
		heir := startAs(t, "heir", "bob", "127.0.0.1:0", alice.GossipAddr())
		for _, w := range []*testNode{alice, carol} {
			w.waits(heir.id)
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("the cluster took %v to accept the next bob, want less than a second", took)
		}
		// Bob still finishes calls, and may connect for that.
		admission := NewAdmission()
		admission.follow(alice.Node)
		if err := admission.Admit(t.Context(), bob.id); err != nil {
			t.Errorf("Admit(the former bob) = %v, want nil", err)
		}
	})
}

// TestRivalMeetsNewMember lets another bob contact bob right after he has joined, before he has seen himself in a member's list.
// The word of the other bob alone must not make him count as refused.
func TestRivalMeetsNewMember(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
		alice := startAs(t, "alice", "alice", "127.0.0.1:0")
		rival := startAs(t, "rival", "bob", "127.0.0.1:0")
		bob := startAs(t, "bob", "bob", "127.0.0.1:0", alice.GossipAddr())
		if err := bob.exchange(rival.GossipAddr()); err != nil {
			t.Fatal(err)
		}
		if err := bob.Accepted(); err != nil {
			t.Errorf("Accepted() of the bob whom alice knows = %v, want nil", err)
		}
		rival.waits(alice.id)
		if err := rival.Accepted(); err == nil {
			t.Error("Accepted() of the other bob = nil, want a refusal")
		}
	})
}

// TestMergedNames merges two clusters that both have a bob. Each member keeps the bob that it knows, and lists the
// other one as refused until he has another name.
func TestMergedNames(t *testing.T) {
	longtests.Extra(t)
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
		node := func(key, name string, join ...string) *testNode {
			cfg, p := configOf(name), newTestIdentity(key)
			cfg.ID, cfg.Sign, cfg.Join = p.id, p.sign, join
			return start(t, cfg)
		}
		alice := node("alice", "alice")
		bob := node("bob", "bob", alice.GossipAddr())
		carol := node("carol", "carol")
		other := node("other", "bob", carol.GossipAddr())
		if _, err := alice.list.Join([]string{carol.GossipAddr()}); err != nil {
			t.Fatal(err)
		}
		// knows checks which of the vats called bob are in the list of w.
		knows := func(w *testNode, want ...string) {
			t.Helper()
			var all []string
			for _, m := range w.Members() {
				if m.Name == "bob" {
					all = append(all, m.State.String()+" "+string(m.ID))
				}
			}
			if !slices.Equal(all, want) {
				t.Errorf("%s lists as bob: %q, want %q", w.name, all, want)
			}
		}
		time.Sleep(10 * time.Second) // until all nodes have exchanged their states
		for _, tt := range []struct{ at, knows, refuses *testNode }{
			{alice, bob, other}, {bob, bob, other}, {carol, other, bob}, {other, other, bob},
		} {
			// A bob asks random members about himself. After doubtAfter of the other cluster in a row, he counts as refused until
			// he asks one of his own.
			for end := time.Now().Add(time.Minute); tt.at.Accepted() != nil && time.Now().Before(end); {
				time.Sleep(10 * time.Millisecond)
			}
			knows(tt.at, "alive "+string(tt.knows.id), "refused "+string(tt.refuses.id))
		}
		other.close()
		node("other", "bobby", carol.GossipAddr())
		time.Sleep(10 * time.Second)
		for _, w := range []*testNode{alice, bob} {
			knows(w, "alive "+string(bob.id))
		}
	})
}
