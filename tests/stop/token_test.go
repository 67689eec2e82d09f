package stop_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/vat"
)

// TestTokenSelectsCallbacks lets 40 callers and the callbacks of their calls share one reference to a busy name. The stop
// finishes what it has accepted, and new calls wait for the next host.
func TestTokenSelectsCallbacks(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		front := s.Start("front")
		shop := vatwork.Find[greeting.Greeter](front, "shop")
		s.serve(front, "prices", 50*time.Millisecond, func(ctx context.Context) error { _, err := shop.Greet(ctx, "callback"); return err })
		s.Deploy("shop", func(ctx context.Context, n *vatwork.Node) error {
			price := calling(s.spawnFunc(n, calling(vatwork.Find[greeting.Greeter](n, "prices")))) // one at a time
			return vatwork.Publish(ctx, n, "shop", greeting.GreeterFunc(func(ctx context.Context, text string) (string, error) {
				if vat.Go(ctx); text == "callback" {
					return "", nil
				}
				return "", price(ctx)
			}))
		})
		end := s.steadily(40, func(ctx context.Context, _ int) error { return calling(shop)(ctx) })
		time.Sleep(time.Second)
		s.closeWithin(4*time.Second, s.Node("shop"))
		s.Restart("shop")
		end()
	})
}

// TestCallbackKeepsSendersOrder has an actor send a message that waits for the next host, and then a callback on the same
// reference. The callback takes that message along, but not the one of another sender.
func TestCallbackKeepsSendersOrder(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, two := s.Start("one"), s.Start("two")
		var mu sync.Mutex
		var got []uint32
		err := vatwork.Publish(s.Context(), one, "log", ticker.SubscriberFunc(func(_ context.Context, n uint32) error {
			mu.Lock()
			defer mu.Unlock()
			got = append(got, n)
			return nil
		}))
		log, sent := vatwork.Find[ticker.Subscriber](two, "log"), uint32(0)
		logger := s.spawnFunc(two, func(ctx context.Context) error { sent++; return log.Update(vat.OneWay(ctx), sent) })
		if err := errors.Join(err, vatwork.Publish(s.Context(), two, "logger", logger), vatwork.Ready(s.Context(), log)); err != nil {
			s.Fatal(err)
		}
		callBack := s.found(one, "logger")
		s.serve(one, "work", 3*time.Second, func(ctx context.Context) error { defer time.Sleep(time.Second); return callBack(ctx) })
		work := s.begin(s.plain(two, "work"))
		closed := s.begin(func(context.Context) error { return one.Close() })
		time.Sleep(2 * time.Second)
		if err := errors.Join(log.Update(vat.OneWay(s.Context()), 99), calling(logger)(s.Context()), <-work, <-closed); err != nil {
			s.Fatal(err)
		}
		if !slices.Equal(got, []uint32{1, 2}) {
			s.Errorf("the stopping host got %v, want [1 2]", got)
		}
		held := make(chan uint32, 1)
		next := ticker.SubscriberFunc(func(_ context.Context, n uint32) error { held <- n; return nil })
		if err := vatwork.Publish(s.Context(), s.Start("successor"), "log", next); err != nil || <-held != 99 {
			s.Errorf("the next host has not got the other sender's message: %v", err)
		}
	})
}

// TestCallbackFromStranger calls a stopping node back by name from a node that has no session with it.
func TestCallbackFromStranger(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		shortIdle := func(c *vatwork.Config) { c.Limits.Idle = 2 * time.Second }
		one, two, three := s.Start("one", shortIdle), s.Start("two"), s.Start("three", shortIdle)
		s.serve(one, "prices", 0, nil)
		s.serve(three, "tax", 0, s.lookingUp(three, "prices"))
		s.serve(two, "billing", 0, s.found(two, "tax"))
		s.serve(one, "orders", 2*time.Second, s.found(one, "billing"))
		time.Sleep(10 * time.Second)
		done := s.begin(s.found(two, "orders"))
		s.closeWithin(3*time.Second, one)
		if err := <-done; err != nil {
			s.Errorf("the request = %v", err)
		}
	})
}

// TestStuckHookLeavesTimeToSave uses up the grace period in BeforeStop.
func TestStuckHookLeavesTimeToSave(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, x := s.Start("one"), new(saver)
		s.spawn(one, x)
		one.BeforeStop(func(ctx context.Context) { <-ctx.Done() })
		if err := one.Close(); !errors.Is(err, context.DeadlineExceeded) || !x.isSaved.Load() {
			s.Errorf("Close() = %v, and saved = %v; want a cutoff after the actor has saved", err, x.isSaved.Load())
		}
	})
}

// TestCallbackTakesEarlierCallsAlong lets an actor make a call that waits for the next host, and then a callback.
func TestCallbackTakesEarlierCallsAlong(t *testing.T) {
	for name, first := range map[string]func(context.Context) context.Context{
		"tail call": vat.Tail,
		"tail call with a timeout": func(ctx context.Context) context.Context {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			context.AfterFunc(ctx, cancel)
			return vat.Tail(ctx)
		},
		"actor's context": func(ctx context.Context) context.Context { return vat.OneWay(vat.ActorOf(ctx).Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				one, two, got := s.Start("one"), s.Start("two"), make(chan uint32, 2)
				s.must(vatwork.Publish(s.Context(), one, "log", ticker.SubscriberFunc(func(_ context.Context, n uint32) error { got <- n; return nil })))
				log, sent := vatwork.Find[ticker.Subscriber](two, "log"), uint32(0)
				logger := s.spawnSink(two, func(ctx context.Context) error {
					sent++
					if sent == 1 {
						ctx = first(ctx)
					}
					return log.Update(ctx, sent)
				})
				s.must(errors.Join(vatwork.Publish(s.Context(), two, "logger", logger), vatwork.Ready(s.Context(), log)))
				s.serve(one, "work", 3*time.Second, func(ctx context.Context) error { return vatwork.Find[ticker.Subscriber](one, "logger").Update(ctx, 0) })
				work := s.begin(s.plain(two, "work"))
				closed := s.begin(func(context.Context) error { return one.Close() })
				time.Sleep(2 * time.Second)
				s.begin(func(ctx context.Context) error { return logger.Update(ctx, 0) })
				s.must(errors.Join(<-work, <-closed))
				if n := <-got; n != 1 {
					s.Errorf("call %d arrived first", n)
				}
			})
		})
	}
}

// TestCallbackFromNewNode calls a stopping node back by name from a node that has joined since, and never learned its names.
func TestCallbackFromNewNode(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		seed, one := s.Start("seed"), s.Start("one")
		s.serve(one, "prices", 0, nil)
		s.serve(one, "orders", 2*time.Second, s.lookingUp(one, "billing"))
		done := s.begin(s.found(seed, "orders"))
		closed := s.begin(func(context.Context) error { return one.Close() })
		two := s.Start("two")
		s.serve(two, "billing", 0, calling(vatwork.Find[greeting.Greeter](two, "prices")))
		s.must(errors.Join(<-done, <-closed))
	})
}
