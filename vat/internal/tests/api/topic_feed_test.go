package api

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

// follow subscribes to a topic, and takes a while for each value. result waits for the end of the subscription.
func follow(ctx context.Context, topic *vat.Topic[uint32], each time.Duration) (result func() ([]uint32, error)) {
	var got []uint32
	ended := make(chan error, 1)
	go func() {
		ended <- topic.Subscribe(ctx, func(ctx context.Context, value uint32) error {
			select {
			case <-time.After(each):
				got = append(got, value)
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	}()
	synctest.Wait()
	return func() ([]uint32, error) { err := <-ended; return got, err }
}

func publish(topic *vat.Topic[uint32], values []uint32) {
	for _, value := range values {
		topic.Publish(value)
	}
}

func wantFollowed(t *testing.T, who string, result func() ([]uint32, error), want []uint32, wantErr error) {
	t.Helper()
	if got, err := result(); !slices.Equal(got, want) || !errors.Is(err, wantErr) {
		t.Errorf("%s got %d values %v and the error %v, want %d and %v", who, len(got), got[:min(len(got), 9)], err, len(want), wantErr)
	}
}

// TestTopicBurst drops only the subscriber that has stalled, although the other one needs a minute to catch up.
func TestTopicBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var topic vat.Topic[uint32]
		steady, stalled := follow(t.Context(), &topic, 12*time.Millisecond), follow(t.Context(), &topic, time.Hour)
		values := countTo(5030)
		publish(&topic, values[:5000])
		for _, value := range values[5000:] {
			time.Sleep(time.Second)
			topic.Publish(value)
		}
		topic.Close(nil)
		wantFollowed(t, "the steady subscriber", steady, values, nil)
		wantFollowed(t, "the stalled subscriber", stalled, nil, vat.ErrSlowSubscriber)
	})
}

func TestTopicBurstHasALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var topic vat.Topic[uint32]
		slow := follow(t.Context(), &topic, time.Second)
		publish(&topic, countTo(1<<16))
		if topic.Subscribers() != 1 {
			t.Error("the subscriber was dropped within the limit")
		}
		publish(&topic, countTo(2))
		wantFollowed(t, "the subscriber", slow, nil, vat.ErrSlowSubscriber)
	})
}

// TestTopicKeepsAndCloses has subscribers that join before the first value, in the middle, and after the end.
func TestTopicKeepsAndCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topic, values := &vat.Topic[uint32]{Keep: 5, Backlog: 3}, countTo(10)
		first := follow(t.Context(), topic, time.Second)
		for _, value := range values[:7] {
			topic.Publish(value)
			time.Sleep(2 * time.Second)
		}
		late := follow(t.Context(), topic, time.Minute) // The kept values exceed its Backlog.
		publish(topic, values[7:])
		topic.Close(gameOver)
		topic.Close(nil)
		topic.Publish(99)
		wantFollowed(t, "the first subscriber", first, values, gameOver)
		wantFollowed(t, "the late subscriber", late, values[2:], gameOver)
		wantFollowed(t, "the subscriber after the end", follow(t.Context(), topic, 0), values[5:], gameOver)
	})
}

// TestTopicJoinLeavesNoGap subscribes while values are published. Each subscriber must get an unbroken series.
func TestTopicJoinLeavesNoGap(t *testing.T) {
	topic, ended := &vat.Topic[uint32]{Keep: 3}, make(chan error)
	for i, value := range countTo(2000) {
		if topic.Publish(value); i%40 == 0 {
			go func() {
				last := -1
				err := topic.Subscribe(t.Context(), func(_ context.Context, value uint32) error {
					if last >= 0 && int(value) != last+1 {
						t.Errorf("%d follows %d", value, last)
					}
					last = int(value)
					return nil
				})
				if last != 1999 {
					t.Errorf("the last value is %d", last)
				}
				ended <- err
			}()
			runtime.Gosched()
		}
	}
	topic.Close(nil)
	for range 2000 / 40 {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// TestTopicClosesBeforeItsActorStops expects the topic's reason at a remote subscriber, and not that of the stop.
func TestTopicClosesBeforeItsActorStops(t *testing.T) {
	onStage(t, func(tr *troupe) {
		e, bob := new(broadcaster), tr.troupe("bob")
		own, _ := vat.Spawn[ticker.Ticker](tr.vat, ticker.TickerMethods, func() ticker.TickerServer { return e })
		x, s := ticker.Ticker(tr.from("bob", greeting.Greeter(own))), ticker.Subscriber(bob.mustSpawn(role{name: "x"}))
		ended := vat.Start(tr.Context(), func(ctx context.Context) error { return x.Subscribe(ctx, s) })
		synctest.Wait()
		publish(&e.prices, countTo(20))
		e.prices.Close(gameOver)
		_ = vat.Stop(tr.Context(), tr.vat, own, nil)
		if err := ended(); !errors.Is(err, gameOver) {
			t.Errorf("the subscription ended with %v", err)
		}
		bob.puppet("x").wantPrices(countTo(20)...)
	})
}

// TestTopicFreesValues has a subscriber that is stuck for good. Once it is dropped or has left, it must hold no backlog.
func TestTopicFreesValues(t *testing.T) {
	for name, backlog := range map[string]int{"dropped": 3, "left": 100} {
		synctest.Test(t, func(t *testing.T) {
			topic, stuck := &vat.Topic[*[64]byte]{Backlog: backlog, Keep: 1}, make(chan struct{})
			defer close(stuck)
			ctx, leave := context.WithCancel(t.Context())
			defer leave()
			go topic.Subscribe(ctx, func(context.Context, *[64]byte) error { <-stuck; return nil })
			var all []weak.Pointer[[64]byte]
			for range 10 {
				synctest.Wait()
				value := new([64]byte)
				all = append(all, weak.Make(value))
				topic.Publish(value)
			}
			if name == "left" {
				leave()
				time.Sleep(2 * time.Second)
			}
			runtime.GC()
			for i := 1; i < len(all); i++ { // The subscriber is stuck with the first.
				if isHeld := all[i].Value() != nil; isHeld != (i == 9) {
					t.Errorf("%s: value %d is held: %v", name, i, isHeld)
				}
			}
			runtime.KeepAlive(topic)
		})
	}
}

// TestTopicManyJoinAtOnce subscribes to a plain object, and to an actor whose mailbox has room for the calls.
func TestTopicManyJoinAtOnce(t *testing.T) {
	n := longtests.Pick(1100, 10_000)
	for _, tt := range []struct {
		from    string
		isActor bool
	}{{"alice", false}, {"bob", false}, {"alice", true}, {"bob", true}} {
		onStage(t, func(tr *troupe) {
			e := new(broadcaster)
			var x ticker.Ticker
			if tt.isActor {
				x, _ = vat.Spawn[ticker.Ticker](tr.vat, ticker.TickerMethods, func() ticker.TickerServer { return e },
					vat.Admitting(actors.Admission{Calls: n}))
			} else {
				x = ticker.NewTicker(e)
			}
			defer x.Release()
			var served atomic.Int64
			s := ticker.SubscriberFunc(func(context.Context, uint32) error { served.Add(1); return nil })
			defer s.Release()
			from, ended := ticker.Ticker(tr.from(tt.from, greeting.Greeter(x))), make(chan error, n)
			for range n {
				go func() { ended <- from.Subscribe(tr.Context(), s) }()
			}
			synctest.Wait()
			e.prices.Publish(1)
			e.prices.Close(nil)
			for range n {
				if err := <-ended; err != nil {
					tr.Fatalf("%+v: %v", tt, err)
				}
			}
			if served.Load() != int64(n) {
				t.Errorf("%+v: %d of %d got the value", tt, served.Load(), n)
			}
		})
	}
}
