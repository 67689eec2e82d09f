package stop_test

import (
	"context"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
)

// TestIntroducerReturnsCallersObject stops a node just as it returns a reference to the caller's own object. The caller has
// used the promise, so the reference works only if the node stays to reflect its Disembargo, which an outage delays.
func TestIntroducerReturnsCallersObject(t *testing.T) {
	const work, outage = 3 * time.Second, 2 * time.Second
	for name, isResolved := range map[string]bool{"in the results": true, "through a promise": false} {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				ctx, owner, introducer := t.Context(), sim.Start("owner"), sim.Start("introducer")
				must := func(err error) {
					if t.Helper(); err != nil {
						t.Fatal(err)
					}
				}
				own := api.EchoFunc(func(_ context.Context, item, _ uint32, _ api.Echo) (uint32, error) { return item, nil })
				must(vatwork.Publish(ctx, owner, "owner", api.FrontFunc(func(context.Context, string) (api.Receiver, error) {
					time.Sleep(work)
					return api.Receiver(own), nil
				})))
				source, err := vatwork.Lookup[api.Front](ctx, introducer, "owner")
				must(err)
				returning := make(chan struct{})
				must(vatwork.Publish(ctx, introducer, "introducer", api.FrontFunc(func(ctx context.Context, _ string) (api.Receiver, error) {
					x := source.Get(context.WithoutCancel(ctx), "")
					cutOff := func() {
						_ = x.Resolve(context.WithoutCancel(ctx))
						sim.PartitionOneWay("owner", "introducer")
						time.AfterFunc(outage, sim.Heal)
						close(returning)
					}
					if isResolved {
						cutOff()
					} else {
						go cutOff()
					}
					return x, nil
				})))
				front, err := vatwork.Lookup[api.Front](ctx, owner, "introducer")
				must(err)

				x, closed := front.Get(ctx, ""), make(chan error)
				time.Sleep(time.Second)
				go func() { closed <- introducer.Close() }()
				<-returning // The first call crosses the Return or the Resolve.
				for item := range uint32(2) {
					if _, err := x.Bounce(ctx, item, 0, api.Echo{}); err != nil {
						t.Errorf("call %d: %v", item, err)
					}
				}
				must(<-closed)
			})
		})
	}
}
