package main

import (
	"context"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// ask returns the counter that the broker hands out, without waiting for it.
func ask(t *testing.T, at vatwork.Finder, broker string) Counter {
	return vatwork.Find[Broker](at, broker).Counter(t.Context())
}

// TestResolveCompletesHandoff crashes all introducers as soon as Resolve has returned, on a network with random delays.
func TestResolveCompletesHandoff(t *testing.T) {
	longtests.QuickSeeds(t, 2)
	add := func(c Counter) func(context.Context) error {
		return func(ctx context.Context) error { _, err := c.Add(ctx, 1); return err }
	}
	for _, tc := range []struct {
		name, broker string
		isClient     bool
		before       func(context.Context, Counter) (wait func() error) // makes one call, or none if it is nil
	}{
		{name: "never called", broker: "broker"},
		{name: "call has returned", broker: "broker", before: func(ctx context.Context, c Counter) func() error {
			err := add(c)(ctx)
			return func() error { return err }
		}},
		{name: "call in flight", broker: "broker", before: func(ctx context.Context, c Counter) func() error {
			return vat.Start(ctx, add(c))
		}},
		{name: "two introducers", broker: "middle"},
		{name: "client", broker: "broker", isClient: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				sim.Deploy("carol", carol)
				sim.Deploy("bob", bob)
				sim.Deploy("dave", func(ctx context.Context, node *vatwork.Node) error {
					return vatwork.Publish(ctx, node, "middle", BrokerFunc(func(ctx context.Context) (Counter, error) {
						return vat.Give(ctx, vatwork.Find[Broker](node, "broker").Counter(ctx)), nil
					}))
				})
				var alice vatwork.Finder = sim.Start("alice")
				if tc.isClient {
					alice = sim.Dial("client")
				}
				sim.Degrade(0, time.Duration(sim.Rand().IntN(100))*time.Millisecond)

				c, want, wait := ask(t, alice, tc.broker), int32(1), func() error { return nil }
				if tc.before != nil {
					want, wait = 2, tc.before(t.Context(), c)
				}
				if err := c.Resolve(t.Context()); err != nil {
					t.Fatal(err)
				}
				sim.Kill(sim.Node("bob"))
				sim.Kill(sim.Node("dave"))

				if host := vat.HostOf(alice.Vat(), c); host != sim.Node("carol").Vat().ID() {
					t.Errorf("HostOf() = %v, want Carol", host)
				}
				if total, err := c.Add(t.Context(), 1); total != want {
					t.Errorf("Add() = %d, %v, want %d", total, err, want)
				}
				if err := wait(); err != nil {
					t.Errorf("the earlier call: %v", err)
				}
			})
		})
	}
}

// TestResolveWithoutRoute shows that Resolve also succeeds if calls are proxied, and that HostOf tells the difference.
func TestResolveWithoutRoute(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		sim.Deploy("bob", bob)
		alice := sim.Dial("alice")
		sim.Deploy("carol", carol)
		sim.PartitionOneWay("alice", "carol")
		c := ask(t, alice, "broker")
		if err := c.Resolve(t.Context()); err != nil {
			t.Fatal(err)
		}
		if host := vat.HostOf(alice.Vat(), c); host != sim.Node("bob").Vat().ID() {
			t.Errorf("HostOf() = %v, want Bob", host)
		}
	})
}
