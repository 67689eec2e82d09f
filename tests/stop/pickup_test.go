package stop_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// TestCallbackIsPickedUpFromQuietClient stops a node that has forwarded a client's subscription. The first update makes the
// client dial the host. If that is slow, the update returns through the forwarder, and the client has nothing to send on
// the new connection. The host must still pick up the callback.
func TestCallbackIsPickedUpFromQuietClient(t *testing.T) {
	for _, outage := range []time.Duration{0, 500 * time.Millisecond} {
		t.Run(fmt.Sprint(outage), func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				ctx, host, forwarder := s.Context(), s.Start("host"), s.Start("forwarder")
				topic := vat.Topic[uint32]{Keep: 1}
				topic.Publish(1)
				s.must(vatwork.Publish(ctx, host, "ticker", ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
					return topic.Subscribe(ctx, to.Update)
				})))
				s.must(vatwork.Publish(ctx, forwarder, "front", api.FrontFunc(func(_ context.Context, name string) (api.Receiver, error) {
					return vatwork.Find[api.Receiver](forwarder, name), nil
				})))
				client := s.Dial("client", func(c *vatwork.ClientConfig) {
					c.Nodes = []string{fmt.Sprint(forwarder.Vat().ID(), "@", forwarder.Vat().Addrs()[0])}
				})
				feed := ticker.Ticker(vatwork.Find[api.Front](client, "front").Get(ctx, "ticker"))
				s.must(feed.Resolve(ctx))

				if outage > 0 {
					s.PartitionOneWay("client", "host")
					time.AfterFunc(outage, s.Heal)
				}
				updates := make(chan uint32, 2)
				ended := s.begin(func(ctx context.Context) error {
					return feed.Subscribe(ctx, ticker.SubscriberFunc(func(_ context.Context, n uint32) error {
						updates <- n
						return nil
					}))
				})
				s.closeWithin(3*time.Second, forwarder)
				topic.Publish(2)
				time.Sleep(time.Second)
				if len(ended) > 0 {
					s.Errorf("Subscribe() = %v, want it to outlast the forwarder", <-ended)
				}
				if len(updates) != 2 {
					s.Errorf("the client got %d updates, want 2", len(updates))
				}
			})
		})
	}
}
