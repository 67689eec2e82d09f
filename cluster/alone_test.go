package cluster

import (
	"testing"

	"github.com/vatwork/vatwork/internal/sim"
)

// TestIsAlone cuts a node off, and expects IsAlone to report that before gossip has noticed a lost member.
func TestIsAlone(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, world *sim.World) {
		begin := func(name string, join ...string) *testNode {
			cfg := configOf(name)
			cfg.Join = join
			onOwnHost(world)(&cfg)
			return start(t, cfg)
		}
		alice := begin("alice")
		if !alice.IsAlone() {
			t.Error("the first node is not alone")
		}
		bob := begin("bob", alice.GossipAddr())
		carol := begin("carol", alice.GossipAddr())
		alice.waits(bob.id, carol.id)
		if alice.IsAlone() {
			t.Error("a node is alone before the cut")
		}
		world.Network.Partition("alice")
		if !alice.IsAlone() {
			t.Error("a node is not alone after the cut")
		}
		if n := alice.size(); n != 3 {
			t.Errorf("%d members are alive by then, want 3", n)
		}
		world.Network.Heal()
		if alice.IsAlone() {
			t.Error("a node is alone after the cut has ended")
		}
	})
}
