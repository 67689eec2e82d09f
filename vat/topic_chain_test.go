package vat_test

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// backlogOf returns a closed topic that gives each subscriber these values.
func backlogOf(values ...uint32) *vat.Topic[uint32] {
	topic := &vat.Topic[uint32]{Keep: len(values)}
	publish(topic, values)
	topic.Close(nil)
	return topic
}

// fromBoth runs f for a publisher in the subscriber's vat, and for one in another. reach returns the publisher's reference.
func fromBoth(t *testing.T, f func(tr *troupe, reach func(ticker.Subscriber) ticker.Subscriber)) {
	for _, publisher := range []string{"alice", "bob"} {
		t.Run(publisher, func(t *testing.T) {
			onStage(t, func(tr *troupe) {
				f(tr, func(x ticker.Subscriber) ticker.Subscriber {
					return ticker.Subscriber(tr.from(publisher, greeting.Greeter(x)))
				})
			})
		})
	}
}

// subscriber spawns an actor with that method.
func (tr *troupe) subscriber(update updater) ticker.Subscriber {
	x, err := vat.Spawn[ticker.Subscriber](tr.vat, ticker.SubscriberMethods, func() ticker.SubscriberServer { return update })
	if err != nil {
		tr.Fatal(err)
	}
	tr.Cleanup(x.Release)
	return x
}

// TestTopicBacklogOnTheWire sends 1,000 values in few calls, unless the peer lacks the feature.
func TestTopicBacklogOnTheWire(t *testing.T) {
	for _, features := range []transport.Features{transport.AllFeatures, transport.AllFeatures &^ transport.FeatureBatches} {
		inWorld(t, func(w *world) {
			w.start("alice", func(_ *vat.Config, cfg *transport.Config) { cfg.Features = features })
			tr := w.troupe("alice")
			x, calls := ticker.Subscriber(tr.from("bob", tr.mustSpawn(role{name: "x"}))), countCalls(w.at("bob").Vat)
			if err := backlogOf(countTo(1000)...).Subscribe(tr.Context(), x.Update); err != nil {
				t.Error(err)
			}
			tr.puppet("x").wantPrices(countTo(1000)...)
			if isChained := calls.Load() < 50; isChained != (features == transport.AllFeatures && engine.HasFastPath()) {
				t.Errorf("with the features %b, the values took %d calls", features, calls.Load())
			}
		}, "bob")
	}
}

// TestTopicBacklogStopsAtFailure has a mailbox for one call, and a value in the middle that fails.
func TestTopicBacklogStopsAtFailure(t *testing.T) {
	byEachRoute(t, func(t *testing.T, tr *troupe, _ *vat.Vat, x greeting.Greeter) {
		err := backlogOf(append(countTo(300), slowPrice, 300, failPrice, 301, 302)...).Subscribe(tr.Context(), ticker.Subscriber(x).Update)
		if !errors.Is(err, gameOver) || !strings.Contains(err.Error(), "Subscriber.update") {
			t.Errorf("Subscribe() = %v", err)
		}
		tr.puppet("x").wantPrices(countTo(301)...)
	}, vat.Admitting(actors.Admission{Calls: 1}))
}

// TestTopicBacklogRepeatsNothing has a subscriber whose errors look like refusals of the whole backlog.
func TestTopicBacklogRepeatsNothing(t *testing.T) {
	fromBoth(t, func(tr *troupe, reach func(ticker.Subscriber) ticker.Subscriber) {
		for _, kind := range []exc.Type{exc.Unimplemented, exc.Overloaded, exc.Disconnected} {
			var got []uint32
			x := reach(tr.plainIn(func(_ context.Context, price uint32) error {
				if got = append(got, price); price == 3 {
					return exc.New(kind, "", "parameters of the calls are bad")
				}
				return nil
			}))
			tr.wantError("the subscription", backlogOf(countTo(9)...).Subscribe(tr.Context(), x.Update), kind, "are bad")
			if !slices.Equal(got, countTo(4)) {
				tr.Errorf("the subscriber that fails with %v got %v", kind, got)
			}
		}
	})
}

// TestTopicBacklogWithinLimits has a peer with room for a single call, but not for a chain.
func TestTopicBacklogWithinLimits(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start("alice", func(cfg *vat.Config, _ *transport.Config) { cfg.Limits.CallBytes = 1000 })
		tr := w.troupe("alice")
		x := ticker.Subscriber(tr.from("bob", tr.mustSpawn(role{name: "x"})))
		if err := backlogOf(countTo(400)...).Subscribe(w.Context(), x.Update); err != nil {
			t.Error(err)
		}
		tr.puppet("x").wantPrices(countTo(400)...)
	}, "bob")
}

// TestTopicBacklogWithReferences mixes values that fit into a chain with some that don't.
func TestTopicBacklogWithReferences(t *testing.T) {
	fromBoth(t, func(tr *troupe, reach func(ticker.Subscriber) ticker.Subscriber) {
		got, want := "", "x---x--xx-----x"
		own := ticker.TickerFunc(func(ctx context.Context, s ticker.Subscriber) error {
			if !s.IsValid() {
				got += "-"
				return nil
			}
			return s.Update(ctx, 0)
		})
		defer own.Release()
		vat.ToClient(tr.vat, own).Release()
		x := reach(tr.subscriber(func(context.Context, uint32) error { got += "x"; return nil }))
		topic := &vat.Topic[ticker.Subscriber]{Keep: len(want)}
		for _, kind := range want {
			topic.Publish(map[rune]ticker.Subscriber{'x': x}[kind])
		}
		topic.Close(nil)
		if err := topic.Subscribe(tr.Context(), ticker.Ticker(reach(ticker.Subscriber(own))).Subscribe); err != nil || got != want {
			tr.Errorf("Subscribe() = %v after %q, want %q", err, got, want)
		}
	})
}

// TestTopicBacklogOneAtATime has subscribers that could run calls side by side: one that calls Go, and a pool.
func TestTopicBacklogOneAtATime(t *testing.T) {
	fromBoth(t, func(tr *troupe, reach func(ticker.Subscriber) ticker.Subscriber) {
		var next atomic.Uint32
		update := func(ctx context.Context, price uint32) error {
			if vat.Go(ctx); price != next.Load() {
				tr.Errorf("%d began before %d had returned", price, next.Load())
			}
			time.Sleep(7 * time.Millisecond)
			next.Add(1)
			return nil
		}
		pool, err := vat.SpawnPool[ticker.Subscriber](tr.vat, 3, ticker.SubscriberMethods,
			func(context.Context, vat.Actor) (ticker.SubscriberServer, error) { return updater(update), nil })
		if err != nil {
			tr.Fatal(err)
		}
		defer pool.Release()
		for _, x := range []ticker.Subscriber{tr.plainIn(update), pool} {
			next.Store(0)
			if err := backlogOf(countTo(100)...).Subscribe(tr.Context(), reach(x).Update); err != nil || next.Load() != 100 {
				tr.Errorf("Subscribe() = %v after %d of 100 values", err, next.Load())
			}
		}
	})
}

// TestTopicBacklogLetsOthersIn calls an actor while it takes a backlog. The call waits for one value only.
func TestTopicBacklogLetsOthersIn(t *testing.T) {
	fromBoth(t, func(tr *troupe, reach func(ticker.Subscriber) ticker.Subscriber) {
		var got []uint32
		var own ticker.Subscriber
		own = tr.subscriber(func(_ context.Context, price uint32) error {
			if got = append(got, price); price == 2 {
				return own.Update(vat.OneWay(context.Background()), 99)
			}
			return nil
		})
		if err := backlogOf(countTo(6)...).Subscribe(tr.Context(), reach(own).Update); err != nil || !slices.Equal(got, []uint32{0, 1, 2, 99, 3, 4, 5}) {
			tr.Errorf("Subscribe() = %v after %v", err, got)
		}
	})
}

// TestTopicFunctionsSeeEachResult wraps the method in functions. Their calls must have run when they return.
func TestTopicFunctionsSeeEachResult(t *testing.T) {
	fromBoth(t, func(tr *troupe, reach func(ticker.Subscriber) ticker.Subscriber) {
		var ran atomic.Uint32
		x := reach(tr.plainIn(func(context.Context, uint32) error { ran.Add(1); return nil }))
		for name, tt := range map[string]struct {
			calls uint32
			send  func(context.Context, uint32) error
		}{
			"a method": {1, x.Update},
			"another topic": {300, func(ctx context.Context, _ uint32) error { // whose chains a relay refuses
				relayed, relay := vat.NewRelay[ticker.Subscriber](tr.vat)
				defer relay.End(gameOver)
				defer relayed.Release()
				relay.Connect(vat.ToClient(tr.vat, tr.plainIn(func(context.Context, uint32) error { ran.Add(1); return nil })))
				return backlogOf(countTo(300)...).Subscribe(ctx, relayed.Update)
			}},
		} {
			ran.Store(0)
			err := backlogOf(countTo(5)...).Subscribe(tr.Context(), func(ctx context.Context, price uint32) error {
				err := tt.send(ctx, price)
				if want := (price + 1) * tt.calls; ran.Load() != want {
					tr.Errorf("%s: %d calls have run, want %d", name, ran.Load(), want)
				}
				return err
			})
			if err != nil {
				tr.Errorf("%s: Subscribe() = %v", name, err)
			}
		}
	})
}

// TestTopicBacklogIsCanceled has a subscriber that gets stuck in the middle of a backlog. Its method is canceled, and it gets
// no later value.
func TestTopicBacklogIsCanceled(t *testing.T) {
	fromBoth(t, func(tr *troupe, reach func(ticker.Subscriber) ticker.Subscriber) {
		for _, by := range []string{"publisher", "operator", "limit"} {
			var got atomic.Int32
			topic, canceled := &vat.Topic[uint32]{Keep: 9, Backlog: 160}, make(chan struct{})
			x := reach(tr.subscriber(func(ctx context.Context, price uint32) error {
				if got.Add(1); price == 3 {
					<-ctx.Done()
					close(canceled)
					time.Sleep(time.Second)
				}
				return nil
			}))
			publish(topic, countTo(9))
			ctx, leave := context.WithCancel(tr.Context())
			ended := make(chan error, 1)
			go func() { ended <- topic.Subscribe(ctx, x.Update) }()
			time.Sleep(10 * time.Millisecond) // until another goroutine reads the connection in place of the stuck one
			switch by {
			case "publisher":
				leave()
			case "operator":
				calls, _ := tr.vat.RunningCalls(func(capnp.Method) bool { return true }, 9)
				if len(calls) != 1 || tr.vat.Cancel(calls[0].ID) != nil {
					tr.Fatalf("the running calls are %v", calls)
				}
			case "limit":
				publish(topic, countTo(161))
			}
			<-canceled
			if synctest.Wait(); len(ended) == 0 {
				tr.Errorf("%s: Subscribe waits for the canceled method", by)
			}
			time.Sleep(time.Minute)
			if err := <-ended; err == nil || errors.Is(err, vat.ErrSlowSubscriber) != (by == "limit") || got.Load() != 4 {
				tr.Errorf("%s: Subscribe() = %v after %d values, want an error after 4", by, err, got.Load())
			}
			leave()
		}
	})
}

// TestTopicBacklogOfSteadySubscriber has one that is far behind, and takes a second for each value. It has not stalled.
func TestTopicBacklogOfSteadySubscriber(t *testing.T) {
	fromBoth(t, func(tr *troupe, reach func(ticker.Subscriber) ticker.Subscriber) {
		var got atomic.Int32
		topic, x := &vat.Topic[uint32]{Keep: 9}, reach(tr.plainIn(slowCounter(&got)))
		publish(topic, countTo(9))
		ctx, leave := context.WithCancel(tr.Context())
		defer leave()
		go topic.Subscribe(ctx, x.Update)
		synctest.Wait()
		for publish(topic, countTo(2000)); got.Load() < 60 && topic.Subscribers() == 1; time.Sleep(time.Second) {
			topic.Publish(0)
		}
		if topic.Subscribers() != 1 {
			tr.Errorf("the subscriber was dropped after %d values", got.Load())
		}
	})
}

// TestTopicBacklogInDeadlock has an actor that subscribes itself, and keeps its turn meanwhile.
func TestTopicBacklogInDeadlock(t *testing.T) {
	for _, subscriber := range []string{"alice", "bob"} {
		onStage(t, func(tr *troupe) {
			e := &broadcaster{vat.Topic[uint32]{Keep: 9}}
			publish(&e.prices, countTo(9))
			own, _ := vat.Spawn[greeting.Greeter](tr.vat, ticker.TickerMethods, func() ticker.TickerServer { return e })
			defer own.Release()
			feed := ticker.Ticker(tr.from(subscriber, own))
			x, _ := vat.Spawn[ticker.Subscriber](tr.at(subscriber).Vat, ticker.SubscriberMethods, func() ticker.SubscriberServer {
				return updater(func(ctx context.Context, _ uint32) error {
					return feed.Subscribe(ctx, vat.Self[ticker.Subscriber](ctx))
				})
			})
			defer x.Release()
			ctx, cancel := context.WithCancel(tr.Context())
			defer time.AfterFunc(time.Minute, cancel).Stop()
			if err := x.Update(ctx, 0); !errors.Is(err, vat.Deadlock) {
				t.Errorf("%s: Update() = %v", subscriber, err)
			}
		})
	}
}

// TestTopicBacklogRaces publishes faster than subscribers take values, so that some are dropped in the middle of a chain.
// Each must get an unbroken series, and all of it unless it is told otherwise.
func TestTopicBacklogRaces(t *testing.T) {
	fromBoth(t, func(tr *troupe, reach func(ticker.Subscriber) ticker.Subscriber) {
		const values = 3000
		topic := &vat.Topic[uint32]{Backlog: 200}
		var all sync.WaitGroup
		for i := range uint32(30) {
			var next atomic.Uint32
			x := reach(tr.subscriber(func(ctx context.Context, price uint32) error {
				if price%(i+2) == 0 {
					vat.Go(ctx)
					runtime.Gosched()
				}
				if want := next.Add(1) - 1; price != want {
					tr.Errorf("subscriber %d got %d, want %d", i, price, want)
				}
				return nil
			}))
			all.Go(func() {
				if err := topic.Subscribe(tr.Context(), x.Update); !errors.Is(err, vat.ErrSlowSubscriber) && (err != nil || next.Load() != values) {
					tr.Errorf("subscriber %d: Subscribe() = %v after %d values", i, err, next.Load())
				}
			})
		}
		synctest.Wait()
		for value := range uint32(values) {
			if topic.Publish(value); value%150 == 0 && value < values/2 {
				synctest.Wait()
			} else if value%4 == 0 {
				runtime.Gosched()
			}
		}
		topic.Close(nil)
		all.Wait()
	})
}
