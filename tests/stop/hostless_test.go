package stop_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/vat"
)

// TestIdleNodeDoesntStayForHostlessWork stops two nodes at once. One holds a message for a name that only the other's
// successor publishes, so the message is lost if they wait for each other.
func TestIdleNodeDoesntStayForHostlessWork(t *testing.T) {
	for _, sender := range []string{"holder", "other"} {
		t.Run("sent by "+sender, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				ctx, other, holder, idle := s.Context(), s.Start("other"), s.Start("holder"), s.Start("idle")
				sink := vatwork.Find[ticker.Subscriber](holder, "sink")
				if sender == "other" {
					s.must(vatwork.Publish(ctx, holder, "relay", sink))
					var err error
					sink, err = vatwork.Lookup[ticker.Subscriber](ctx, other, "relay")
					s.must(err)
				}
				s.must(sink.Update(vat.OneWay(ctx), 0))
				time.Sleep(100 * time.Millisecond)

				var stop sync.WaitGroup
				stop.Go(func() { s.closeWithin(5*time.Second, holder) })
				time.Sleep(100 * time.Millisecond)
				s.closeWithin(time.Second, idle)
				var runs atomic.Int32
				next := s.Start("successor")
				s.must(vatwork.Publish(ctx, next, "sink", s.spawnSink(next, func(context.Context) error { runs.Add(1); return nil })))
				stop.Wait()
				if n := runs.Load(); n != 1 {
					s.Errorf("the message ran %d times, want 1", n)
				}
			})
		})
	}
}

// TestCallToOwnWithdrawnNameDoesntProlongStop lets a goroutine call a name of its own node while a Shutdown method runs.
// The other member still sees the stopping holder, but that has withdrawn the name for good.
func TestCallToOwnWithdrawnNameDoesntProlongStop(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, _ := s.Start("one"), s.Start("two")
		s.serve(one, "own", 0, nil)
		s.onShutdown(one, func(context.Context) error {
			s.begin(calling(vatwork.Find[greeting.Greeter](one, "own")))
			return nil
		})
		time.Sleep(time.Second)
		s.closeWithin(time.Second, one)
	})
}
