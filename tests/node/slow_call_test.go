package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// TestSlowCallIsNoOverload has a fixed number of callers, whose queue fits their timeout. A few calls last until their
// deadline, like a long poll or a request to a hung backend. Only those may fail.
func TestSlowCallIsNoOverload(t *testing.T) {
	longtests.Extra(t)
	for _, c := range []struct {
		kind    string
		callers int
	}{{"actor", 25}, {"actor", 40}, {"durable", 25}, {"pool", 36}} {
		t.Run(fmt.Sprint(c.kind, "/", c.callers), func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				var began, slow, failed atomic.Int64
				x := serveAs(t, sim, c.kind, sim.Start("host"), sim.Start("caller"), func(ctx context.Context, _ string) error {
					if began.Add(1)%150 != 100 {
						time.Sleep(20 * time.Millisecond)
						return nil
					}
					slow.Add(1)
					vat.Go(ctx)
					<-ctx.Done()
					return ctx.Err()
				})
				if err := greetError(t.Context(), x); err != nil {
					t.Fatal(err)
				}
				var callers sync.WaitGroup
				for range c.callers {
					callers.Go(func() {
						for range 15 {
							ctx, cancel := context.WithTimeout(t.Context(), time.Second)
							if greetError(ctx, x) != nil {
								failed.Add(1)
							}
							cancel()
						}
					})
				}
				callers.Wait()
				if failed.Load() != slow.Load() {
					t.Errorf("%d of %d calls failed, want only the %d slow ones", failed.Load(), 15*c.callers, slow.Load())
				}
			})
		})
	}
}
