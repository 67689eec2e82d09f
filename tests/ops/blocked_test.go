package ops

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
)

// A method hangs, and its object's other callers give up soon. Each error names the method, and the log does so once.
func TestBlockedMethodIsNamed(t *testing.T) {
	for _, receiver := range receivers {
		for _, where := range []string{"local", "remote"} {
			t.Run(receiver+" "+where, func(t *testing.T) {
				nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
					var log fixture.Log
					host := sim.Start("host", func(c *vatwork.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
					caller := host
					if where == "remote" {
						caller = sim.Start("caller")
					}
					x := program(func(ctx context.Context, _ string) error { <-ctx.Done(); return nil }).serveAs(t, sim, receiver, host, caller)
					go x.Greet(t.Context(), "")
					time.Sleep(5 * time.Second)
					for _, timeout := range []time.Duration{100, 300, 800, 1500, 2500} {
						time.Sleep(3 * time.Second)
						if err := call(x, "", timeout*time.Millisecond); !strings.Contains(fmt.Sprint(err), "Greeter.greet for") {
							t.Errorf("a call with a timeout of %d ms = %v, want the method's name", timeout, err)
						}
						time.Sleep(time.Second)
						if n := strings.Count(log.String(), "Greeter.greet"); n != 1 {
							t.Errorf("the log names the method %d times, want once:\n%s", n, &log)
						}
					}
				})
			})
		}
	}
}
