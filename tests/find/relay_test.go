package find_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/capability/follow"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// A relay moves between local objects under a busy sender. Once Hold has returned, no message enters the former object.
func TestRelayMovesUnderLoad(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		const messages = 30_000
		v := sim.Start("a").Vat()
		x, relay := vat.NewRelay[ticker.Subscriber](v)
		var next atomic.Uint32
		sent := make(chan error, 1)
		go func() {
			var err error
			for i := uint32(0); i < messages && err == nil; i++ {
				err = x.Update(vat.OneWay(t.Context()), i)
			}
			sent <- err
		}()
		for next.Load() < messages && !t.Failed() {
			var hasLeft atomic.Bool
			got, n := make(chan struct{}), 0
			relay.Connect(vat.ToClient(v, ticker.SubscriberFunc(func(_ context.Context, i uint32) error {
				if want := next.Add(1) - 1; i != want || hasLeft.Load() {
					t.Errorf("message %d ran in place of %d; the relay had left its object: %v", i, want, hasLeft.Load())
				}
				if n++; n == 1 {
					close(got)
				}
				return nil
			})))
			<-got
			last := relay.Hold()
			follow.Begun(t.Context(), last, time.Hour)()
			hasLeft.Store(true)
			last.Release()
		}
		relay.End(vat.ErrClosed)
		check(t, <-sent)
	})
}
