package nodetest_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
)

// TestRestartsAtOnce checks that two nodes form one cluster if they restart concurrently while a third stays down.
func TestRestartsAtOnce(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		idle := func(context.Context, *vatwork.Node) error { return nil }
		sim.Deploy("a", idle)
		sim.Partition("a")
		for range 25 { // A long list of runs makes it likely that both restarts read it at the same time.
			sim.Kill(sim.Start("last"))
		}
		sim.Heal()
		sim.Start("last")
		sim.Deploy("b", idle)
		time.Sleep(time.Second)
		all := []string{"a", "b", "last"}
		for _, name := range all {
			sim.Kill(sim.Node(name))
		}
		var restarts sync.WaitGroup
		for _, name := range all[:2] {
			restarts.Go(func() { sim.Restart(name) })
		}
		restarts.Wait()
		time.Sleep(time.Minute)
		if sim.Node("a").Member().NameOf(sim.Node("b").Vat().ID()) != "b" {
			t.Error("a hasn't met b")
		}
	})
}
