package node

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
)

// startOrders starts a member of the group "orders", which answers with its node's name.
func startOrders(t *testing.T, sim *nodetest.Simulation, name string, role vatwork.PublishOption) *vatwork.Node {
	node := sim.Start(name)
	x := greeting.GreeterFunc(func(context.Context, string) (string, error) { return name, nil })
	check(t, vatwork.Publish(t.Context(), node, "orders", x, role))
	return node
}

// lookUpOrders returns the name of the member that a new lookup finds.
func lookUpOrders(t *testing.T, at vatwork.Finder) string {
	return must(must(vatwork.Lookup[greeting.Greeter](t.Context(), at, "orders")).Greet(t.Context(), ""))
}

// TestNewNodeSkipsStandby starts nodes that call a group at once. They join through the standby, so it answers first.
func TestNewNodeSkipsStandby(t *testing.T) {
	for way, call := range map[string]func(*testing.T, vatwork.Finder) string{
		"Lookup": lookUpOrders,
		"Find": func(t *testing.T, at vatwork.Finder) string {
			return must(vatwork.Find[greeting.Greeter](at, "orders").Greet(t.Context(), ""))
		},
		"FindBalanced": func(t *testing.T, at vatwork.Finder) string {
			return must(vatwork.FindBalanced[greeting.Greeter](at, "orders").Greet(t.Context(), ""))
		},
	} {
		t.Run(way, func(t *testing.T) {
			if way != "Lookup" {
				longtests.Extra(t)
			}
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				startOrders(t, sim, "primary", vatwork.InGroup())
				seed := startOrders(t, sim, "standby", vatwork.AsStandby()).Member().GossipAddr()
				for i := range 4 {
					job := sim.Start(fmt.Sprint("job", i), func(c *vatwork.Config) { c.Join = []string{seed} })
					if got := call(t, job); got != "primary" {
						t.Errorf("job %d has called %s", i, got)
					}
					check(t, job.Close())
				}
			})
		})
	}
}

// TestHungNodeDoesntDelayFailover looks a standby up while a node that the caller has never asked for its names hangs.
// That node isn't in the group, so no caller waits for it.
func TestHungNodeDoesntDelayFailover(t *testing.T) {
	const prompt = 100 * time.Millisecond
	for _, name := range []string{"primary leaves", "old caller", "new caller"} {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				primary := startOrders(t, sim, "primary", vatwork.InGroup())
				startOrders(t, sim, "standby", vatwork.AsStandby())
				sim.Start("hung")
				if name != "primary leaves" {
					check(t, primary.Close())
				}
				caller := sim.Start("caller")
				if time.Sleep(time.Second); name == "old caller" {
					time.Sleep(10 * time.Second)
				}
				sim.Partition("hung")
				if name == "primary leaves" {
					check(t, primary.Close())
					time.Sleep(500 * time.Millisecond)
				}
				began := time.Now()
				if got := lookUpOrders(t, caller); got != "standby" || time.Since(began) > prompt {
					t.Errorf("found %s after %v, want the standby within %v", got, time.Since(began), prompt)
				}
				sim.Heal()
			})
		})
	}
}

// TestStandbyLookupAsksNoOtherNode has a new node look up a group that has only a standby. The cost must not grow with the cluster.
func TestStandbyLookupAsksNoOtherNode(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		startOrders(t, sim, "standby", vatwork.AsStandby())
		for i := range 6 {
			sim.Start(fmt.Sprint("worker", i))
		}
		caller := sim.Start("caller")
		time.Sleep(time.Second) // The standby has told its names.
		before := len(caller.Vat().Sessions())
		lookUpOrders(t, caller)
		if after := len(caller.Vat().Sessions()); before != 1 || after != 1 {
			t.Errorf("the caller has %d sessions before the lookup, and %d after it, want only the standby's", before, after)
		}
	})
}

// TestShortLookupsReachStandby gives lookups less time than a new node waits for a primary that it can't reach, and that the
// standby still names. None may fail, and they must soon stop waiting.
func TestShortLookupsReachStandby(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		seed := startOrders(t, sim, "standby", vatwork.AsStandby()).Member().GossipAddr()
		startOrders(t, sim, "primary", vatwork.InGroup())
		sim.Partition("primary")
		caller := sim.Start("caller", func(c *vatwork.Config) { c.Join = []string{seed} })
		began := time.Now()
		for range 20 {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			_, err := vatwork.Lookup[greeting.Greeter](ctx, caller, "orders")
			cancel()
			check(t, err)
		}
		if took := time.Since(began); took < 400*time.Millisecond || took > 1500*time.Millisecond {
			t.Errorf("20 lookups took %v, want the first few to wait for half a second together", took)
		}
		sim.Heal()
	})
}
