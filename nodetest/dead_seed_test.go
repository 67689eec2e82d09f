package nodetest_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/nodetest"
)

// TestRestartWithDeadSeeds restarts a node whose first join addresses belong to machines that are off. Neither the start
// nor other members' work may wait for those.
func TestRestartWithDeadSeeds(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		for _, name := range []string{"off1", "off2", "off3", "a", "b"} {
			sim.Deploy(name, func(context.Context, *vatwork.Node) error { return nil })
		}
		sim.Partition("off1", "off2", "off3")
		for _, name := range []string{"off1", "off2", "off3"} {
			sim.Kill(sim.Node(name))
		}
		time.Sleep(time.Minute)
		if err := sim.Node("b").Close(); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		var others sync.WaitGroup
		others.Go(func() {
			time.Sleep(200 * time.Millisecond)
			greeter := greeting.GreeterFunc(func(context.Context, string) (string, error) { return "", nil })
			if err := vatwork.Publish(t.Context(), sim.Node("a"), "greeter", greeter); err != nil {
				t.Error(err)
			}
		})
		sim.Restart("b")
		others.Wait()
		if _, err := vatwork.Find[greeting.Greeter](sim.Node("b"), "greeter").Greet(t.Context(), ""); err != nil || time.Since(began) > 2*time.Second {
			t.Errorf("the start, a Publish and a call took %v: %v", time.Since(began), err)
		}
	})
}
