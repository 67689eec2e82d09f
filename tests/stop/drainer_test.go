package stop_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/vat"
)

// TestDrainer waits for a chain of messages, whose methods may give up their turn, with the deprecated actors.Drainer.
func TestDrainer(t *testing.T) {
	for name, tt := range map[string]struct {
		goes     bool
		patience time.Duration
		want     int32
	}{
		"in turn":  {false, time.Minute, 4},
		"after Go": {true, time.Minute, 4},
		"deadline": {true, 1500 * time.Millisecond, 1},
	} {
		t.Run(name, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				one := s.Start("one")
				var queues []actors.Queue
				var ran atomic.Int32
				var first ticker.Subscriber
				for i := range 4 { // Messages go against the order of queues, so each hop takes another pass.
					next, host := first, (*actors.Host)(nil)
					x, err := vat.Spawn[ticker.Subscriber](one.Vat(), ticker.SubscriberMethods, func() ticker.SubscriberServer {
						return funcActor(func(ctx context.Context) error {
							if tt.goes {
								vat.Go(ctx)
							}
							time.Sleep(time.Second)
							if ran.Add(1); i == 0 {
								return nil
							}
							return next.Update(vat.OneWay(ctx), 0)
						})
					}, func(c *actors.HostConfig) { c.OnSpawn = func(h *actors.Host) { host = h } })
					s.must(err)
					s.Cleanup(x.Release)
					first, queues = x, append(queues, host.Queue())
				}
				s.must(first.Update(vat.OneWay(s.Context()), 0))
				ctx, cancel := context.WithTimeout(s.Context(), tt.patience)
				defer cancel()
				d := actors.Drainer{
					Supervisor: actors.NewSupervisor(one.Vat().ActorSystem(), one.Logger(), nil),
					Others:     func() []actors.Queue { return queues },
				}
				if d.Drain(ctx); ran.Load() != tt.want || (ctx.Err() != nil) != (tt.want < 4) {
					s.Errorf("Drain returned after %d messages with %v, want %d", ran.Load(), ctx.Err(), tt.want)
				}
			})
		})
	}
}
