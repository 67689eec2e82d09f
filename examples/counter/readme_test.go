package main

import (
	"cmp"
	"context"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// Carol spawns an actor, which is restarted if it panics.
func atCarol(ctx context.Context, node *vatwork.Node) error {
	counter, err := vat.SpawnActor[Counter](node.Vat(), CounterMethods, newCounter)
	return cmp.Or(err, vatwork.Publish(ctx, node, "counter", counter))
}

// Bob returns Carol's actor from a method.
func atBob(ctx context.Context, node *vatwork.Node) error {
	return vatwork.Publish(ctx, node, "broker", BrokerFunc(func(ctx context.Context) (Counter, error) {
		return vatwork.Lookup[Counter](ctx, node, "counter")
	}))
}

// Alice knows only Bob, but her node connects to Carol's for the counter.
func atAlice(ctx context.Context, node *vatwork.Node) (total int32, err error) {
	return vatwork.Find[Broker](node, "broker").Counter(ctx).Add(ctx, 1)
}

// TestReadme runs the functions that the README quotes.
func TestReadme(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		sim.Deploy("carol", atCarol)
		sim.Deploy("bob", atBob)
		alice := sim.Start("alice")
		for want := int32(1); want <= 2; want++ {
			if total := fixture.Must(atAlice(t.Context(), alice)); total != want {
				t.Errorf("atAlice() = %d, want %d", total, want)
			}
		}
		c := vatwork.Find[Broker](alice, "broker").Counter(t.Context())
		fixture.Check(t, c.Resolve(t.Context()))
		if host := vat.HostOf(alice.Vat(), c); host != sim.Node("carol").Vat().ID() {
			t.Errorf("Alice's calls go to %s, want Carol", host)
		}
	})
}
