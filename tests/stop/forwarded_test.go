package stop_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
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
	longtests.Slow(t)
	longtests.Extra(t)
	for i, route := range []string{"direct", "unreachable"} {
		for k, stopping := range []string{"caller", "introducer", "host"} {
			t.Run(route+"/"+stopping, func(t *testing.T) {
				longtests.Half(t, i, k)
				simulateStop(t, func(s stopTest) {
					ctx, host := s.Context(), s.Start("host")
					poll := longPoll{begun: make(chan struct{})}
					s.must(vatwork.Publish(ctx, host, "poll", directoryapi.NewPublication(poll)))
					front := s.introducerFor(s.Start("caller"))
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

// TestForwardedMessageCountsOnce stops the sender of a forwarded message whose host is cut off. Only the longer grace period
// is enough to see the host fail.
func TestForwardedMessageCountsOnce(t *testing.T) {
	for grace, want := range map[time.Duration]string{2 * time.Second: "1 sent message", time.Minute: "1 one-way messages may not have run"} {
		simulateStop(t, func(s stopTest) {
			ctx, host := s.Context(), s.Start("host")
			s.must(vatwork.Publish(ctx, host, "log", s.spawnSink(host, func(ctx context.Context) error { <-ctx.Done(); return nil })))
			sender := s.Start("sender", func(c *vatwork.Config) { c.Grace = grace })
			s.must(ticker.Subscriber(s.introducerFor(sender).Get(ctx, "log")).Update(vat.OneWay(ctx), 0))
			time.Sleep(time.Second)
			s.Partition("host")
			if text := fmt.Sprint(sender.Close()); !strings.Contains(text, want) || strings.Contains(text, "in flight") {
				s.Errorf("Close() = %s, want only %q", text, want)
			}
		})
	}
}

// introducerFor starts a node that looks up names for caller, and so forwards the calls that caller pipelines on them.
func (s stopTest) introducerFor(caller *vatwork.Node) api.Front {
	introducer := s.Start("introducer")
	s.must(vatwork.Publish(s.Context(), introducer, "front", api.FrontFunc(func(ctx context.Context, name string) (api.Receiver, error) {
		return vatwork.Lookup[api.Receiver](ctx, introducer, name)
	})))
	front, err := vatwork.Lookup[api.Front](s.Context(), caller, "front")
	s.must(err)
	return front
}

// TestForwardedMessagesCallBack stops the sender of messages that an introducer has forwarded. They were sent before the
// stop, and get its token all the same.
func TestForwardedMessagesCallBack(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		ctx, host, caller := s.Context(), s.Start("host"), s.Start("caller")
		s.serve(caller, "progress", 30*time.Millisecond, nil)
		s.must(vatwork.Publish(ctx, host, "worker", s.spawnSink(host, s.found(host, "progress"))))
		worker := ticker.Subscriber(s.introducerFor(caller).Get(ctx, "worker"))
		for range 30 {
			s.must(worker.Update(vat.OneWay(ctx), 0))
		}
		time.Sleep(200 * time.Millisecond)
		s.closeWithin(3*time.Second, caller)
	})
}

// TestIndirectSubscriptionsDontProlongStop stops a subscriber whose call takes a detour.
func TestIndirectSubscriptionsDontProlongStop(t *testing.T) {
	for _, route := range []string{"proxied", "reflected"} {
		t.Run(route, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				ctx, host, caller := s.Context(), s.Start("host"), s.Start("caller")
				via := s.Start("via", func(c *vatwork.Config) { c.ProxyCalls = route == "proxied" })
				var topic vat.Topic[uint32]
				s.must(vatwork.Publish(ctx, host, "ticker", ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
					return topic.Subscribe(ctx, to.Update)
				})))
				s.must(vatwork.Publish(ctx, caller, "back", api.FrontFunc(func(ctx context.Context, name string) (api.Receiver, error) {
					return vatwork.Lookup[api.Receiver](ctx, caller, name)
				})))
				s.must(vatwork.Publish(ctx, via, "front", api.FrontFunc(func(ctx context.Context, name string) (api.Receiver, error) {
					if route == "proxied" {
						return vatwork.Find[api.Receiver](via, name), nil
					}
					return vatwork.Find[api.Front](via, "back").Get(context.WithoutCancel(ctx), name), nil
				})))
				feed := ticker.Ticker(vatwork.Find[api.Front](caller, "front").Get(ctx, "ticker"))
				ended := s.begin(func(ctx context.Context) error {
					return feed.Subscribe(ctx, ticker.SubscriberFunc(func(context.Context, uint32) error { return nil }))
				})
				time.Sleep(time.Second)
				if len(ended) > 0 {
					s.Fatal(<-ended)
				}
				s.closeWithin(time.Second, caller)
			})
		})
	}
}

// TestLeaverIsIntroducedToNewMember hands a stopping node an object of a node that has joined after it left. Neither has
// the other in its directory, and the stop learns only from the host that its call is a subscription.
func TestLeaverIsIntroducedToNewMember(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		ctx, caller := s.Context(), s.Start("caller")
		front := s.introducerFor(caller)
		s.serve(caller, "slow", 500*time.Millisecond, nil)
		s.begin(s.found(caller, "slow"))
		var stop sync.WaitGroup
		defer stop.Wait()
		stop.Go(func() { s.closeWithin(600*time.Millisecond, caller) }) // A probe would bring the news after 900 ms.
		time.Sleep(100 * time.Millisecond)

		var topic vat.Topic[uint32]
		seed := s.Node("introducer").Member().GossipAddr()
		host := s.Start("host", func(c *vatwork.Config) { c.Join = []string{seed} })
		s.must(vatwork.Publish(ctx, host, "ticker", ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
			return topic.Subscribe(ctx, to.Update)
		})))
		go ticker.Ticker(front.Get(ctx, "ticker")).Subscribe(ctx, ticker.SubscriberFunc(func(context.Context, uint32) error { return nil }))
		time.Sleep(200 * time.Millisecond)
		if topic.Subscribers() != 1 {
			s.Error("the stopping node has not subscribed")
		}
	})
}
