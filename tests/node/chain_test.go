package node

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/party"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat"
)

// TestChainNeedsNoMarker pipelines foo, bar and creek, and calls creek again. Carol's answer to the first creek proves that all
// calls through Bob have arrived, so the second one must go to her at once, and no marker through Bob.
func TestChainNeedsNoMarker(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx := t.Context()
		alice, bob, carol := sim.Start("alice"), sim.Start("bob"), sim.Start("carol")
		check(t, vatwork.Publish(ctx, carol, "bla", party.CapBlaFunc(func(ctx context.Context, _ string) (party.CapBar, error) {
			return vat.Give(ctx, party.CapBarFunc(func(_ context.Context, text string) (string, error) { return text, nil })), nil
		})))
		held := must(vatwork.Lookup[party.CapBla](ctx, bob, "bla"))
		check(t, vatwork.Publish(ctx, bob, "bob", party.BobAPIFunc(func(context.Context) (party.CapBla, error) { return held, nil })))
		api := must(vatwork.Lookup[party.BobAPI](ctx, alice, "bob"))
		must(api.Foo(ctx).Bar(ctx, "").Creek(ctx, "connects Alice and Carol"))
		time.Sleep(time.Second)

		var markers, toCarol atomic.Int32
		alice.Vat().Observe(vat.Observer{Tap: func(e vat.TapEvent) {
			if !e.Out || e.Message.Which() != rpc.Message_Which_call {
				return
			}
			if must(e.Message.Call()).InterfaceId() == vatnet.NoOp_TypeID {
				markers.Add(1)
			} else if e.Peer.Name == "carol" {
				toCarol.Add(1)
			}
		}})
		const chains = 20
		for range chains {
			bar := api.Foo(ctx).Bar(ctx, "")
			must(bar.Creek(ctx, "first"))
			must(bar.Creek(ctx, "second"))
		}
		if markers.Load() > 0 || toCarol.Load() != chains {
			t.Errorf("Alice has sent %d markers, and %d calls to Carol, want 0 and %d", markers.Load(), toCarol.Load(), chains)
		}
	})
}
