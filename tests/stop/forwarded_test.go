package stop_test

import (
	"context"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/directoryapi"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// A longPoll serves one of the housekeeping methods that a stop doesn't wait for.
type longPoll struct {
	directoryapi.PublicationServer
	begun chan struct{}
}

func (p longPoll) Ended(ctx context.Context) (string, error) {
	vat.Go(ctx)
	close(p.begun)
	<-ctx.Done()
	return "", ctx.Err()
}

// TestForwardedLongPollDoesntProlongStop stops each node on the route of a long poll that an introducer has forwarded. The
// host has announced its answer to the caller, unless it can't reach the caller.
func TestForwardedLongPollDoesntProlongStop(t *testing.T) {
	for _, route := range []string{"direct", "unreachable"} {
		for _, stopping := range []string{"caller", "introducer", "host"} {
			t.Run(route+"/"+stopping, func(t *testing.T) {
				simulateStop(t, func(s stopTest) {
					ctx, host, introducer := s.Context(), s.Start("host"), s.Start("introducer")
					poll := longPoll{begun: make(chan struct{})}
					s.must(vatwork.Publish(ctx, host, "poll", directoryapi.NewPublication(poll)))
					s.must(vatwork.Publish(ctx, introducer, "front", api.FrontFunc(func(ctx context.Context, name string) (api.Receiver, error) {
						return vatwork.Lookup[api.Receiver](ctx, introducer, name)
					})))
					front, err := vatwork.Lookup[api.Front](ctx, s.Start("caller"), "front")
					s.must(err)
					if route == "unreachable" {
						s.PartitionOneWay("host", "caller")
						s.Reset("host")
						time.Sleep(time.Second)
					}
					go directoryapi.Publication(front.Get(ctx, "poll")).Ended(ctx)
					<-poll.begun
					time.Sleep(time.Minute)
					s.closeWithin(3*time.Second, s.Node(stopping))
				})
			})
		}
	}
}
