package api

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/vat"
)

type broadcaster struct{ prices vat.Topic[uint32] }

func (e *broadcaster) Subscribe(ctx context.Context, s ticker.Subscriber) error {
	defer s.Release()
	return e.prices.Subscribe(ctx, s.Update)
}

// TestTopic has a local and a remote subscriber, one that is stuck, one that fails, and one that leaves. The first two get
// all values, including those that are published just before the actor stops.
func TestTopic(t *testing.T) {
	onStage(t, func(tr *troupe) {
		e := &broadcaster{vat.Topic[uint32]{Backlog: 10}}
		own, _ := vat.Spawn[ticker.Ticker](tr.vat, ticker.TickerMethods, func() ticker.TickerServer { return e })
		subscribe := func(ctx context.Context, x ticker.Ticker, s ticker.Subscriber) func() error {
			defer synctest.Wait()
			return vat.Start(ctx, func(ctx context.Context) error { return x.Subscribe(ctx, s) })
		}
		bob := tr.troupe("bob")
		ctx, leave := context.WithCancel(tr.Context())
		local := subscribe(tr.Context(), own, ticker.Subscriber(tr.mustSpawn(role{name: "x"})))
		remote := subscribe(tr.Context(), ticker.Ticker(tr.from("bob", greeting.Greeter(own))), ticker.Subscriber(bob.mustSpawn(role{name: "x"})))
		stuck := subscribe(tr.Context(), own, ticker.SubscriberFunc(func(ctx context.Context, _ uint32) error {
			<-ctx.Done()
			return nil
		}))
		failing := subscribe(tr.Context(), own, ticker.SubscriberFunc(func(context.Context, uint32) error { return gameOver }))
		leaving := subscribe(ctx, own, ticker.SubscriberFunc(func(context.Context, uint32) error { return nil }))

		start := time.Now()
		for _, price := range countTo(20) {
			e.prices.Publish(price)
			synctest.Wait()
		}
		leave()
		if a, b, c := stuck(), failing(), leaving(); !errors.Is(a, vat.ErrSlowSubscriber) || !errors.Is(b, gameOver) || !errors.Is(c, context.Canceled) {
			t.Errorf("the subscriptions ended with %v, %v and %v", a, b, c)
		}
		if synctest.Wait(); e.prices.Subscribers() != 2 || time.Since(start) > 0 {
			t.Errorf("%d subscribers are left after %v, want 2 at once", e.prices.Subscribers(), time.Since(start))
		}

		for _, price := range countTo(25)[20:] {
			e.prices.Publish(price)
		}
		_ = vat.Stop(tr.Context(), tr.vat, own, nil)
		tr.wantError("the local subscription", local(), exc.Failed, "has stopped")
		tr.wantError("the remote subscription", remote(), exc.Failed, "has stopped")
		tr.puppet("x").wantPrices(countTo(25)...)
		bob.puppet("x").wantPrices(countTo(25)...)
	})
}

// TestTopicOutgrowsMailbox has more subscribers than the actor admits calls. They leave its mailbox as it was.
func TestTopicOutgrowsMailbox(t *testing.T) {
	onStage(t, func(tr *troupe) {
		e := new(broadcaster)
		x, _ := vat.Spawn[ticker.Ticker](tr.vat, ticker.TickerMethods, func() ticker.TickerServer { return e },
			vat.Admitting(actors.Admission{Calls: 2}))
		subscriber := ticker.Subscriber(tr.mustSpawn(role{name: "x"}))
		for range 2 {
			ctx, leave := context.WithCancel(tr.Context())
			go x.Subscribe(ctx, subscriber)
			synctest.Wait()
			for range 999 { // all at once
				go x.Subscribe(ctx, subscriber)
			}
			synctest.Wait()
			if n := e.prices.Subscribers(); n != 1000 {
				t.Errorf("%d of 1000 have subscribed", n)
			}
			leave()
			synctest.Wait()
		}
	})
}

// A graceful stop delivers the whole backlog of a closed topic, however long that takes.
func TestShutdownFinishesClosedTopic(t *testing.T) {
	onStage(t, func(tr *troupe) {
		e := new(broadcaster)
		own, _ := vat.Spawn[greeting.Greeter](tr.vat, ticker.TickerMethods, func() ticker.TickerServer { return e })
		defer own.Release()
		var got atomic.Int32
		x := ticker.Ticker(tr.from("bob", own))
		wait := vat.Start(tr.Context(), func(ctx context.Context) error { return x.Subscribe(ctx, ticker.SubscriberFunc(slowCounter(&got))) })
		time.Sleep(time.Second)
		for _, price := range countTo(20) {
			e.prices.Publish(price)
		}
		e.prices.Close(nil)
		if tr.shutDownVat(); wait() != nil || got.Load() != 20 {
			t.Errorf("Subscribe() = %v after %d of 20 values", wait(), got.Load())
		}
	})
}
