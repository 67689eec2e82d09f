package stop_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// A worker's replies wait behind the coordinator's method, which keeps sending jobs. The jobs have to move to the standby
// although the stopping worker's earlier replies have not run.
func TestWorkerStopsUnderFlood(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		const jobs = 4000
		must := func(err error) {
			if err != nil {
				t.Error(err)
			}
		}
		var replies, atFirst atomic.Int64
		worker := func(name string, work time.Duration, count *atomic.Int64, role vatwork.PublishOption) *vatwork.Node {
			node := sim.Start(name)
			coordinator := vatwork.Find[ticker.Subscriber](node, "coordinator")
			must(vatwork.Publish(t.Context(), node, "worker", ticker.SubscriberFunc(func(ctx context.Context, _ uint32) error {
				time.Sleep(work)
				count.Add(1)
				return coordinator.Update(vat.OneWay(ctx), 0)
			}), role))
			return node
		}
		front := sim.Start("front")
		first := worker("first", 2*time.Millisecond, &atFirst, vatwork.InGroup())
		worker("standby", 0, new(atomic.Int64), vatwork.AsStandby())
		workers := vatwork.Find[ticker.Subscriber](front, "worker")
		coordinator := ticker.SubscriberFunc(func(ctx context.Context, n uint32) error {
			if n == 0 {
				replies.Add(1)
			}
			for range n {
				must(workers.Update(vat.OneWay(ctx), 1))
			}
			return nil
		})
		must(vatwork.Publish(t.Context(), front, "coordinator", coordinator))
		must(coordinator.Update(vat.OneWay(t.Context()), jobs))

		time.Sleep(100 * time.Millisecond)
		must(first.Close())
		time.Sleep(time.Minute)
		if n := replies.Load(); n != jobs {
			t.Errorf("%d replies have arrived, want %d", n, jobs)
		}
		if n := atFirst.Load(); n > jobs/2 {
			t.Errorf("the stopping worker has run %d of %d jobs", n, jobs)
		}
	})
}
