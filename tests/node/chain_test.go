package node

import (
	"context"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/party"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// TestChainNeedsNoMarker pipelines foo, bar and creek, and calls creek again. Carol's answer to the first creek proves that all
// calls through Bob have arrived, so the second one must succeed although no marker can reach him.
func TestChainNeedsNoMarker(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		defer sim.Heal()
		ctx := t.Context()
		alice, bob, carol := sim.Start("alice"), sim.Start("bob"), sim.Start("carol")
		check(t, vatwork.Publish(ctx, carol, "bla", party.CapBlaFunc(func(ctx context.Context, _ string) (party.CapBar, error) {
			time.Sleep(500 * time.Millisecond) // The answer to creek is a proof only before these results.
			return vat.Give(ctx, party.CapBarFunc(func(_ context.Context, text string) (string, error) { return text, nil })), nil
		})))
		held := must(vatwork.Lookup[party.CapBla](ctx, bob, "bla"))
		check(t, vatwork.Publish(ctx, bob, "bob", party.BobAPIFunc(func(context.Context) (party.CapBla, error) {
			time.Sleep(100 * time.Millisecond) // The rest of the chain arrives.
			sim.PartitionOneWay("alice", "bob")
			return held, nil
		})))
		api := must(vatwork.Lookup[party.BobAPI](ctx, alice, "bob"))

		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		bar := api.Foo(ctx).Bar(ctx, "")
		must(bar.Creek(ctx, "first"))
		if _, err := bar.Creek(ctx, "second"); err != nil {
			t.Errorf("the call after the chain = %v, want it not to need Bob", err)
		}
	})
}
