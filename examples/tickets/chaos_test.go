package main

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/tickets/ticketapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// TestChaos has two customers order each seat, while the host crashes and the network fails. One of them gets the
// seat, and only that one pays.
func TestChaos(t *testing.T) {
	longtests.QuickSeeds(t, 2)
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		var charged sync.Map
		slowBank := bankFunc(func(_ context.Context, order string) error {
			charged.Store(order, true)
			time.Sleep(time.Second)
			return nil
		})
		sim.Deploy("host", func(ctx context.Context, node *vatwork.Node) error {
			_, err := serve(ctx, node, slowBank)
			return err
		})
		shop := sim.Start("shop")
		const seats = 10
		var isSold [2 * seats]bool // by order
		var customers sync.WaitGroup
		for i := range isSold {
			customers.Go(func() {
				time.Sleep(time.Duration(i) * time.Second)
				order := orders.At(shop, fmt.Sprint(i))
				if err := vat.Retry(t.Context(), func() error {
					step, err := order.Buy(t.Context(), "hamlet", uint32(i%seats))
					isSold[i] = step == ticketapi.StepSold
					return err
				}); err != nil {
					t.Errorf("order %d: %v", i, err)
				}
			})
		}
		sim.Chaos(20 * time.Second)
		customers.Wait()
		for i := range isSold {
			if _, hasPaid := charged.Load(fmt.Sprint(i)); hasPaid != isSold[i] {
				t.Errorf("order %d: paid = %v, but sold = %v", i, hasPaid, isSold[i])
			}
			if i < seats && isSold[i] == isSold[i+seats] {
				t.Errorf("seat %d: sold = %v for both orders, want exactly one", i, isSold[i])
			}
		}
	})
}
