package node

import (
	"context"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// TestStuckMessagesDontSlowHealthyGroup fills the sender's room for messages without a known peer, which groups use, too.
// A healthy group on another node still gets many messages per round trip.
func TestStuckMessagesDontSlowHealthyGroup(t *testing.T) {
	const size = 4 << 10 // more than a lane gets on a crowded trunk before it has delivered anything
	for _, trouble := range []string{"absent name", "hung group", "hung members"} {
		t.Run(trouble, func(t *testing.T) {
			if trouble != "absent name" {
				longtests.Extra(t)
			}
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				near, far := startDistantPair(sim)
				unblock := make(chan struct{})
				defer close(unblock)
				hang := func(context.Context, []byte) error { <-unblock; return nil }
				publishSink(t, far, "healthy", 0, func(context.Context, []byte) error { return nil }, vatwork.InGroup())
				stuck := []files.Sink{vatwork.Find[files.Sink](near, "stuck1"), vatwork.Find[files.Sink](near, "stuck2")}
				switch trouble {
				case "hung group":
					node := sim.Start("hung")
					for i, name := range []string{"stuck1", "stuck2"} {
						publishSink(t, node, name, 0, hang, vatwork.InGroup())
						stuck[i] = vatwork.FindBalanced[files.Sink](near, name)
					}
				case "hung members":
					publishSink(t, sim.Start("hung1"), "healthy", 0, hang, vatwork.InGroup())
					publishSink(t, sim.Start("hung2"), "healthy", 0, hang, vatwork.InGroup())
				}
				healthy := vatwork.FindBalanced[files.Sink](near, "healthy")
				time.Sleep(time.Second)
				for i := range 100 {
					_ = postData(stuck[i%2], vat.TryOneWay(t.Context()), make([]byte, crowdedLink/64))
					time.Sleep(time.Millisecond)
				}
				sim.Degrade(0, 10*time.Millisecond)
				check(t, postTo(within(t, 2*time.Second), 500, size, func(int) files.Sink { return healthy })) // 100 round trips

				// After a single message, it still has room for a burst of small ones.
				time.Sleep(time.Second)
				check(t, postData(healthy, vat.OneWay(t.Context()), nil))
				time.Sleep(time.Second)
				for range 10 {
					check(t, postData(healthy, vat.TryOneWay(t.Context()), nil))
				}
			})
		})
	}
}
