package narrow

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// TestPermitOutlastsLongQueue has a call that waits for much longer than one permit lasts, on a healthy network.
func TestPermitOutlastsLongQueue(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x, _ := w.narrow(ctx, forwarder{next: w.carolAt(ctx, "bob")})
		start(func() error { return w.carolAt(ctx, "carol").Tell(ctx, 50, api.Sender{}) })
		must(x.Call(ctx, 1, api.Sender{}))
	})
}

// TestPermitBehindLongChain passes a subscription back and forth between two nodes, 20 times.
func TestPermitBehindLongChain(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		nodes := []string{"dave", "bob"}
		next := w.carolAt(ctx, nodes[0])
		for i := range 21 {
			name := string(rune('a' + i))
			check(vatwork.Publish(ctx, w.Node(nodes[i%2]), name, api.NewReceiver(forwarder{next: next})))
			next = must(vatwork.Lookup[api.Receiver](ctx, w.Node(nodes[(i+1)%2]), name))
		}
		x, grant := w.narrow(ctx, forwarder{next: next})
		ended := start(func() error { return x.Subscribe(ctx, api.NewReceiver(new(recorder))) })
		if time.Sleep(time.Minute); len(ended) > 0 {
			t.Fatal(<-ended)
		}
		if took := revoke(t, grant); took > time.Second || !errors.Is(<-ended, vat.Revoked) {
			t.Errorf("the revocation has taken %v", took)
		}
		time.Sleep(2 * time.Second)
	})
}

// TestFirstPermitAfterQuietDay needs a recent value of the peer's clock.
func TestFirstPermitAfterQuietDay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, memory := t.Context(), transport.NewMemory()
		startVat := func(name string) *vat.Vat {
			v := must(vat.New(vat.Config{Network: must(memory.Vat(name, transport.Config{})), Directory: memory, Offer: api.NewReceiver(new(recorder))}))
			t.Cleanup(func() { kernel.Of(v).Abort() })
			return v
		}
		bob, carol := startVat("bob"), startVat("carol")
		next := vat.Bootstrap[api.Receiver](ctx, bob, carol.ID())
		x, _, err := vat.Narrow(ctx, bob, api.NewReceiver(forwarder{next: next}))
		check(errors.Join(err, next.Resolve(ctx)))
		time.Sleep(24 * time.Hour)
		must(x.Call(ctx, 1, api.Sender{}))
	})
}

// TestUnusedPermitDelaysNothing cuts off a node some seconds after its last call.
func TestUnusedPermitDelaysNothing(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x, grant := w.narrow(ctx, forwarder{next: w.carolAt(ctx, "bob")})
		check(call(ctx, x, 1))
		time.Sleep(2 * time.Second)
		w.Partition("carol")
		if took := revoke(t, grant); took > 0 {
			t.Errorf("the revocation has taken %v", took)
		}
		w.Heal()
	})
}
