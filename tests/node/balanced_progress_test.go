package node

import (
	"context"
	"fmt"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
)

// TestBalancedSenderSeesProgress lets a method send to members that have 16 seconds of another node's messages to run first. It
// fails only if all of them are stuck.
func TestBalancedSenderSeesProgress(t *testing.T) {
	longtests.Extra(t)
	const slow, stuck = 20 * time.Millisecond, time.Hour
	for name, members := range map[string][]time.Duration{"slow": {slow}, "one is stuck": {stuck, slow}, "all are stuck": {stuck, stuck}} {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				ctx, app := t.Context(), sim.Start("app")
				var workers []api.Receiver
				for i, each := range members {
					host := sim.Start(fmt.Sprint("host", i))
					defer sim.Kill(host)
					worker, _ := slowReceiver(t, each)
					noError(t, vatwork.Publish(ctx, host, "workers", worker, vatwork.InGroup()))
					workers = append(workers, worker)
				}
				group := vatwork.FindBalanced[api.Receiver](app, "workers")
				sender := api.NewReceiver(&room{tell: func(ctx context.Context, _ *room, n uint32) error { return tellMany(ctx, group, n) }})
				noError(t, vatwork.Publish(ctx, app, "sender", sender))
				time.Sleep(3 * time.Second)
				for _, worker := range workers {
					noError(t, tellMany(ctx, worker, 800))
				}
				err := sender.Tell(ctx, 1100, api.Sender{})
				if name != "all are stuck" {
					noError(t, err)
				} else if !exc.IsType(err, exc.Overloaded) {
					t.Errorf("the sender gets %v, want overloaded", err)
				}
			})
		})
	}
}
