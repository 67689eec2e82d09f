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
		for _, name := range []string{"a", "b", "last"} {
			sim.Kill(sim.Node(name))
		}
		restartAtOnce(t, sim, "a", "b")
	})
}

// TestRestartsIntoAnotherCluster checks that two nodes find each other if they restart concurrently with a new Config.Cluster.
func TestRestartsIntoAnotherCluster(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		all, clusterName := []string{"a", "b"}, "old"
		for _, name := range all {
			sim.Deploy(name, nil, func(c *vatwork.Config) { c.Cluster = clusterName })
		}
		for _, name := range all {
			sim.Kill(sim.Node(name))
		}
		clusterName = "new"
		restartAtOnce(t, sim, "a", "b")
	})
}

// restartAtOnce restarts two nodes concurrently, and checks that they meet.
func restartAtOnce(t *testing.T, sim *nodetest.Simulation, a, b string) {
	t.Helper()
	var restarts sync.WaitGroup
	restarts.Go(func() { sim.Restart(a) })
	restarts.Go(func() { sim.Restart(b) })
	restarts.Wait()
	time.Sleep(time.Minute)
	if sim.Node(a).Member().NameOf(sim.Node(b).Vat().ID()) != b {
		t.Errorf("%s hasn't met %s", a, b)
	}
}
