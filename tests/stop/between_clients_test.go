package stop_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// betweenClients hosts feed at one client, and returns another client's reference to it. Neither has an address, so the
// calls that the node "gateway" forwards keep depending on it.
func (s stopTest) betweenClients(feed ticker.Ticker, set ...func(*vatwork.Config)) ticker.Ticker {
	ctx, gateway, registered := s.Context(), s.Start("gateway", set...), make(chan api.Receiver, 1)
	s.must(vatwork.Publish(ctx, gateway, "register", ticker.TickerFunc(func(_ context.Context, r ticker.Subscriber) error {
		registered <- api.Receiver(r)
		return nil
	})))
	s.must(vatwork.Publish(ctx, gateway, "front", api.FrontFunc(func(context.Context, string) (api.Receiver, error) {
		return <-registered, nil
	})))
	s.must(vatwork.Find[ticker.Ticker](s.Dial("worker"), "register").Subscribe(ctx, ticker.Subscriber(feed)))
	found := ticker.Ticker(vatwork.Find[api.Front](s.Dial("viewer"), "front").Get(ctx, ""))
	s.must(found.Resolve(ctx))
	return found
}

// TestSubscriptionBetweenClientsDoesntProlongStop stops the node in between. A long poll passes no callback, so no handoff
// keeps the worker's clock running.
func TestSubscriptionBetweenClientsDoesntProlongStop(t *testing.T) {
	for i, kind := range []string{"subscription", "long poll"} {
		for k, c := range []struct{ age, limit time.Duration }{{0, 3 * time.Second}, {30 * time.Second, time.Second}} {
			t.Run(fmt.Sprint(kind, "/", c.age), func(t *testing.T) {
				longtests.Half(t, i, k)
				simulateStop(t, func(s stopTest) {
					var topic vat.Topic[uint32]
					feed := s.betweenClients(ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
						return topic.Subscribe(ctx, to.Update)
					}))
					var to ticker.Subscriber
					if kind == "subscription" {
						to = ticker.SubscriberFunc(func(context.Context, uint32) error { return nil })
					} else {
						time.Sleep(time.Minute)
					}
					ended := s.begin(func(ctx context.Context) error { return feed.Subscribe(ctx, to) })
					time.Sleep(c.age)
					s.closeWithin(c.limit, s.Node("gateway"))
					if err := <-ended; exc.TypeOf(err) != exc.Disconnected {
						s.Errorf("Subscribe() = %v, want disconnected", err)
					}
				})
			})
		}
	}
}

// TestStopFinishesWorkBetweenClients stops the node in between while a call, or the rest of a closed topic, needs five more seconds.
func TestStopFinishesWorkBetweenClients(t *testing.T) {
	const values = 16
	for name, send := range map[string]func(context.Context, ticker.Subscriber) error{
		"call": func(ctx context.Context, to ticker.Subscriber) error {
			for i := range uint32(values) {
				if err := to.Update(ctx, i); err != nil {
					return err
				}
			}
			return nil
		},
		"work after a subscription": func(ctx context.Context, to ticker.Subscriber) error {
			var topic vat.Topic[uint32]
			topic.Close(nil)
			err := topic.Subscribe(ctx, to.Update)
			for i := uint32(0); i < values && err == nil; i++ {
				err = to.Update(context.Background(), i)
			}
			return err
		},
		"closed topic": func(ctx context.Context, to ticker.Subscriber) error {
			topic := &vat.Topic[uint32]{Keep: values}
			for i := range uint32(values) {
				topic.Publish(i)
			}
			time.AfterFunc(time.Second, func() { topic.Close(nil) })
			return topic.Subscribe(ctx, to.Update)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				var received atomic.Int32
				feed := s.betweenClients(ticker.TickerFunc(send))
				ended := s.begin(func(ctx context.Context) error {
					return feed.Subscribe(ctx, ticker.SubscriberFunc(func(context.Context, uint32) error {
						time.Sleep(500 * time.Millisecond)
						received.Add(1)
						return nil
					}))
				})
				time.Sleep(3 * time.Second)
				s.closeWithin(7*time.Second, s.Node("gateway"))
				if err := <-ended; err != nil || received.Load() != values {
					s.Errorf("Subscribe() = %v after %d of %d values", err, received.Load(), values)
				}
			})
		})
	}
}

// TestStopDeliversBacklogBetweenClients publishes values in the last work that the stop of the node in between waits for.
func TestStopDeliversBacklogBetweenClients(t *testing.T) {
	const values = 40
	for i, style := range []string{"calls", "one-way", "tail call"} {
		for k, then := range []string{"goes on", "closes", "idles"} {
			t.Run(style+"/"+then, func(t *testing.T) {
				longtests.Half(t, i, k)
				simulateStop(t, func(s stopTest) {
					var topic vat.Topic[uint32]
					var received atomic.Int32
					feed := s.betweenClients(feedOf(&topic, style))
					ended := s.begin(func(ctx context.Context) error {
						return feed.Subscribe(ctx, ticker.SubscriberFunc(func(context.Context, uint32) error {
							time.Sleep(50 * time.Millisecond)
							received.Add(1)
							return nil
						}))
					})
					var publisher sync.WaitGroup
					defer publisher.Wait()
					s.Node("gateway").BeforeStop(func(context.Context) {
						time.Sleep(time.Second)
						for range values {
							topic.Publish(0)
						}
						switch then {
						case "closes":
							topic.Close(nil)
						case "goes on":
							publisher.Go(func() {
								for range 200 {
									time.Sleep(60 * time.Millisecond)
									topic.Publish(0)
								}
							})
						}
					})
					time.Sleep(3 * time.Second)
					s.closeWithin(7*time.Second, s.Node("gateway"))
					if err := <-ended; (err == nil) != (then == "closes") || received.Load() < values {
						s.Errorf("Subscribe() = %v after %d of %d values", err, received.Load(), values)
					}
				})
			})
		}
	}
}

func feedOf(topic *vat.Topic[uint32], style string) ticker.Ticker {
	return ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
		switch style {
		case "one-way":
			return topic.SubscribeOneWay(ctx, to.Update)
		case "tail call":
			return feedOf(topic, "calls").Subscribe(vat.Tail(ctx), to)
		}
		return topic.Subscribe(ctx, to.Update)
	})
}

// TestStopServesQueuedJobsBetweenClients has a worker's jobs call the stopping node with a context of their own.
func TestStopServesQueuedJobsBetweenClients(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		var store ticker.Subscriber
		jobs := s.betweenClients(ticker.TickerFunc(func(context.Context, ticker.Subscriber) error {
			time.Sleep(time.Second)
			ctx, cancel := context.WithTimeout(s.Context(), time.Second)
			defer cancel()
			return store.Update(ctx, 1)
		}))
		s.must(vatwork.Publish(s.Context(), s.Node("gateway"), "store", ticker.SubscriberFunc(func(context.Context, uint32) error { return nil })))
		store = vatwork.Find[ticker.Subscriber](s.Dial("store"), "store")
		var ends []<-chan error
		for range 7 {
			ends = append(ends, s.begin(func(ctx context.Context) error { return jobs.Subscribe(ctx, ticker.Subscriber{}) }))
		}
		time.Sleep(3 * time.Second)
		s.closeWithin(6*time.Second, s.Node("gateway"))
		for _, ended := range ends {
			s.must(<-ended)
		}
	})
}

// TestStopServesSubscriberBetweenClients has a subscriber save its backlog at the stopping node, with a context of its own.
func TestStopServesSubscriberBetweenClients(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		const values = 10
		var topic vat.Topic[uint32]
		var stored atomic.Int32
		feed := s.betweenClients(feedOf(&topic, "calls"))
		s.must(vatwork.Publish(s.Context(), s.Node("gateway"), "store", ticker.SubscriberFunc(func(context.Context, uint32) error {
			stored.Add(1)
			return nil
		})))
		store, err := vatwork.Lookup[ticker.Subscriber](s.Context(), s.Dial("store"), "store")
		s.must(err)
		ended := s.begin(func(ctx context.Context) error {
			return feed.Subscribe(ctx, ticker.SubscriberFunc(func(_ context.Context, n uint32) error {
				time.Sleep(100 * time.Millisecond)
				return store.Update(s.Context(), n)
			}))
		})
		time.Sleep(3 * time.Second)
		for n := range uint32(values) {
			topic.Publish(n)
		}
		s.closeWithin(3*time.Second, s.Node("gateway"))
		if err := <-ended; stored.Load() != values {
			s.Errorf("Subscribe() = %v after %d of %d values", err, stored.Load(), values)
		}
	})
}
