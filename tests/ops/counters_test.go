package ops

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/nodetest"
)

// Prometheus computes a rate only from two samples, so the series of an overload must exist before a method's first call.
func TestCountersStartAtZero(t *testing.T) {
	for _, receiver := range receivers {
		t.Run(receiver, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				node := sim.Start("node", withMetrics)
				slow := program(func(context.Context, string) error { time.Sleep(300 * time.Millisecond); return nil })
				x := slow.serveAs(t, sim, receiver, node, node)
				time.Sleep(3 * time.Second)
				before := scrape(t, node)
				var burst sync.WaitGroup
				for i := range 1200 {
					burst.Go(func() { _ = call(x, "", 2*time.Second) })
					if i >= 1100 { // Only a lasting overload is shed.
						time.Sleep(100 * time.Millisecond)
					}
				}
				burst.Wait()
				time.Sleep(time.Minute)
				after := scrape(t, node)
				for _, prefix := range []string{
					"vatwork_call_refusals_total", "vatwork_mailbox_wait_seconds error_type=shed", "vatwork_mailbox_wait_seconds error_type=timeout",
				} {
					if after.sum(prefix) == 0 && receiver != "plain" { // A plain object only lets calls expire.
						t.Errorf("%s is 0 after the burst", prefix)
					}
					for series := range after {
						if was, existed := before[series]; strings.HasPrefix(series, prefix) && (!existed || was != 0) {
							t.Errorf("%s was not 0 before the burst", series)
						}
					}
				}
			})
		})
	}
}
