package topics

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

func inLatestScenesAt(t *testing.T, places []string, scenario func(s *scene)) {
	runScenes(t, []string{"SubscribeLatest"}, places, scenario)
}

// A slow subscriber begins with the newest kept value, skips, and gets the last one. A reader of every value loses none beside it.
func TestLatestSkips(t *testing.T) {
	inLatestScenesAt(t, places, func(s *scene) {
		topic, values := &vat.Topic[uint32]{Keep: 3, Backlog: 1}, countTo(50)
		publish(topic, values[:3])
		s.offer(topic)
		all := new(reader)
		go func() { _ = topic.Subscribe(s.Context(), all.Update) }()
		slow := s.subscribe(taking(time.Second))
		for _, value := range values[3:] {
			topic.Publish(value)
			time.Sleep(time.Millisecond)
		}
		topic.Close(errGameOver)
		late := s.subscribe(nil)
		s.wantEnd(slow, "game over")
		s.wantEnd(late, "game over")
		s.wantValues(slow, []uint32{2, 49})
		s.wantValues(late, []uint32{49})
		s.wantValues(all, values)
	})
}

// A stuck subscriber keeps only the newest value in memory. Without Keep, it gets no value from before its subscription.
func TestLatestHoldsNoBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type board [64]int
		var topic vat.Topic[*board]
		var got []int
		topic.Publish(&board{-1})
		ended := make(chan error)
		go func() {
			ended <- topic.SubscribeLatest(t.Context(), func(_ context.Context, b *board) error {
				got = append(got, b[0])
				time.Sleep(time.Hour)
				return nil
			})
		}()
		var boards []weak.Pointer[board]
		for i := range 2000 {
			time.Sleep(time.Second)
			b := &board{i}
			boards = append(boards, weak.Make(b))
			topic.Publish(b)
		}
		runtime.GC()
		if kept := slices.DeleteFunc(boards, func(b weak.Pointer[board]) bool { return b.Value() == nil }); len(kept) > 2 {
			t.Errorf("%d values are in memory", len(kept))
		}
		topic.Close(nil)
		if err := <-ended; err != nil || !slices.Equal(got, []int{0, 1999}) {
			t.Errorf("got %v, %v", got, err)
		}
	})
}

// Old values don't queue in the window of a streaming method.
func TestLatestSkipsInStream(t *testing.T) {
	inLatestScenesAt(t, places[:2], func(s *scene) {
		topic, r := new(vat.Topic[uint32]), &reader{before: taking(time.Second)}
		s.must(vatwork.Publish(s.Context(), s.host, "feed", api.NewReceiver(streamFeed{scene: s, topic: topic, isStreaming: true})))
		wait := vat.Start(s.Context(), func(ctx context.Context) error {
			return vatwork.Find[api.Receiver](s.from, "feed").Subscribe(ctx, api.NewReceiver(streamReader{reader: r}))
		})
		time.Sleep(time.Second)
		for _, value := range countTo(50) {
			topic.Publish(value)
			time.Sleep(time.Millisecond)
		}
		topic.Close(nil)
		s.must(wait())
		s.wantValues(r, []uint32{0, 49})
	})
}

// A subscriber that skips to a value waits for that value's write. It also gets the value of the method that removes the object.
func TestLatestOfDurableObject(t *testing.T) {
	inLatestScenesAt(t, places[1:4], func(s *scene) {
		x := s.offerExchange()
		r := s.subscribe(taking(300 * time.Millisecond))
		for _, price := range countTo(3) {
			s.must(x.Update(s.Context(), price))
			time.Sleep(20 * time.Millisecond)
		}
		s.sim.BreakDatabase(nodetest.DatabaseHangs)
		wait := vat.Start(s.Context(), func(ctx context.Context) error { return x.Update(ctx, 3) })
		time.Sleep(time.Second)
		s.wantValues(r, []uint32{0})
		s.sim.Heal()
		s.must(wait())
		s.must(x.Update(s.Context(), lastPrice))
		s.wantEnd(r, "the object was removed")
		s.wantValues(r, []uint32{0, 3, lastPrice})
	})
}

// A subscriber that is behind doesn't skip to a value from after its revocation.
func TestLatestEndsWithRevocation(t *testing.T) {
	inLatestScenesAt(t, places[:1], func(s *scene) {
		topic, r := new(vat.Topic[uint32]), &reader{before: taking(100 * time.Millisecond)}
		prices, grant, err := vat.Narrow(s.Context(), s.host.Vat(), ticker.TickerFunc(func(ctx context.Context, _ ticker.Subscriber) error {
			return s.serve(ctx, topic, r.Update)
		}))
		s.must(err)
		wait := vat.Start(s.Context(), func(ctx context.Context) error { return prices.Subscribe(ctx, ticker.Subscriber{}) })
		for _, value := range countTo(2) {
			synctest.Wait()
			topic.Publish(value)
		}
		s.must(grant.Revoke(s.Context()))
		topic.Publish(2)
		if err := wait(); !errors.Is(err, vat.Revoked) {
			s.Errorf("the subscription has ended with %v", err)
		}
		time.Sleep(2 * time.Second)
		s.wantValues(r, countTo(2))
	})
}

// wantCleanStop stops the publisher's node, and checks that it returns nil within a time.
func (s *scene) wantCleanStop(most time.Duration) {
	s.Helper()
	began := time.Now()
	if err := s.host.Close(); err != nil || time.Since(began) > most {
		s.Errorf("Close() = %v after %v, want nil within %v", err, time.Since(began), most)
	}
}

// A frozen subscriber doesn't hold its object's shard in a stop.
func TestLatestFrozenInStop(t *testing.T) {
	inLatestScenesAt(t, places, func(s *scene) {
		x := s.offerExchange()
		s.subscribe(taking(time.Hour))
		for _, price := range countTo(3) {
			s.must(x.Update(s.Context(), price))
		}
		s.wantCleanStop(900 * time.Millisecond)
	})
}

// A stop lets a slow subscriber take the last value of a closed topic, and doesn't fail because of a frozen one.
func TestLatestClosedInStop(t *testing.T) {
	longtests.Slow(t)
	scenario := func(stop func(*scene, time.Duration)) func(*scene) {
		return func(s *scene) {
			topic := new(vat.Topic[uint32])
			s.offer(topic)
			slow := s.subscribe(taking(800 * time.Millisecond))
			s.subscribe(taking(time.Hour))
			for _, value := range countTo(3) {
				topic.Publish(value)
				time.Sleep(20 * time.Millisecond)
			}
			topic.Close(nil)
			stop(s, 4*time.Second)
			s.wantValues(slow, []uint32{0, 2})
		}
	}
	inLatestScenesAt(t, places, scenario((*scene).wantCleanStop))
	inLatestScenesAt(t, places[4:], scenario((*scene).stopWebServer))
}
