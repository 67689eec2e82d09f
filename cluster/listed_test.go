package cluster

import (
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/sim"
)

// TestForgotten makes memberlist forget a node, which is then asked to announce itself again.
func TestForgotten(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
		cfg := configOf("alice")
		cfg.Timing.DeadTime = time.Nanosecond
		alice := start(t, cfg)
		if !alice.isListed() {
			t.Error("the node is not listed after its start")
		}
		if err := alice.list.Leave(time.Second); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if alice.isListed() {
			t.Error("the node is still listed")
		}
		alice.gossipAgain()
	})
}
