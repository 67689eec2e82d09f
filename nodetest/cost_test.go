package nodetest_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
)

// TestCost is the benchmark of docs/performance.md. It is a test, because synctest can't run in a benchmark.
func TestCost(t *testing.T) {
	longtests.Only(t)
	asked, realTime := make(chan struct{}), make(chan time.Time)
	defer close(asked)
	go func() {
		for range asked {
			realTime <- time.Now()
		}
	}()
	costs := map[string][]time.Duration{}
	measure := func(name string, f func()) {
		asked <- struct{}{}
		began := <-realTime
		f()
		asked <- struct{}{}
		costs[name] = append(costs[name], (<-realTime).Sub(began))
	}
	nodes := []string{"a", "b", "c"}
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		measure("starting three nodes with durable objects", func() { deployRooms(sim, nodes...) })
		time.Sleep(5 * time.Second)
		measure("an idle minute", func() { time.Sleep(time.Minute) })
		var calls sync.WaitGroup
		calls.Go(func() {
			for i := range 6000 {
				time.Sleep(10 * time.Millisecond)
				calls.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
					defer cancel()
					_, _, _ = saved.At[roomapi.Room](sim.Node(nodes[i%3]), "room", fmt.Sprint(i%20)).Say(ctx, "hello")
				})
			}
		})
		measure("a minute with faults and 100 writes per second", func() { sim.Chaos(time.Minute); calls.Wait() })
	})
	for name, all := range costs {
		slices.Sort(all)
		t.Logf("%s: median %v, from %v to %v", name, all[len(all)/2], all[0], all[len(all)-1])
	}
}
