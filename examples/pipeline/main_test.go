package main

import (
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
)

// TestChain expects that each chain reaches the same actor, and that no result comes back through Bob once Alice and Carol are
// connected.
func TestChain(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		sim.Deploy("carol", carol)
		sim.Deploy("bob", bob)
		broker := vatwork.Find[BobAPI](sim.Start("alice"), "bob")
		for _, want := range []string{"water of first #1", "water of first #2"} {
			if got, err := chain(t.Context(), broker); got != want {
				t.Errorf("chain() = %q, %v, want %q", got, err, want)
			}
		}
		for _, p := range sim.Node("bob").Vat().Proxied() {
			if p.Calls > 0 {
				t.Errorf("Bob has proxied %d calls: %s", p.Calls, p.Reason)
			}
		}
	})
}

// TestBobCrashes expects that the references from a chain don't need Bob, and that calls on them keep their order.
func TestBobCrashes(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx := t.Context()
		sim.Deploy("carol", carol)
		sim.Deploy("bob", bob)
		broker := vatwork.Find[BobAPI](sim.Start("alice"), "bob")
		sim.Degrade(0, time.Duration(sim.Rand().IntN(50))*time.Millisecond)

		bla := broker.Foo(ctx)
		first := bla.Bar(ctx, "first") // goes through Bob
		time.Sleep(time.Duration(sim.Rand().IntN(300)) * time.Millisecond)
		second := bla.Bar(ctx, "second") // may go straight to Carol
		for _, bar := range []CapBar{first, second} {
			if err := bar.Resolve(ctx); err != nil {
				t.Fatal(err)
			}
		}
		sim.Kill(sim.Node("bob"))
		for bar, want := range map[CapBar]string{first: "water of first #1", second: "water of second #2"} {
			if got, err := bar.Creek(ctx, "water"); got != want {
				t.Errorf("Creek() = %q, %v, want %q", got, err, want)
			}
		}
	})
}

// TestCarolStartsLast expects that Bob's rejected promise fails the whole chain, and that the next one works.
func TestCarolStartsLast(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		sim.Deploy("bob", bob)
		broker := vatwork.Find[BobAPI](sim.Start("alice"), "bob")
		if _, err := chain(t.Context(), broker); err == nil || !strings.Contains(err.Error(), `"bla"`) {
			t.Errorf("without Carol, chain() = %v, want an error with her actor's name", err)
		}
		sim.Deploy("carol", carol)
		if _, err := chain(t.Context(), broker); err != nil {
			t.Error(err)
		}
	})
}
