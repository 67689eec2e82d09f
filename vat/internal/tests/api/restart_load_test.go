package api

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// A runCounter counts how often each message has run. Some messages panic, or call Go.
type runCounter struct {
	runs   []atomic.Int32
	failed atomic.Uint64
}

func (l *runCounter) Update(ctx context.Context, n uint32) error {
	l.runs[n].Add(1)
	switch {
	case n%499 == 0:
		l.failed.Add(1)
		panic("on purpose")
	case n%101 == 0:
		vat.Go(ctx)
	}
	return nil
}

// TestRestartsLoseNoMessage sends local and remote one-way messages on real threads, to an actor and to a pool that panic
// and are restarted all the time. Each message runs exactly once, and only those that panic are dead letters.
func TestRestartsLoseNoMessage(t *testing.T) {
	const senders = 4
	each := longtests.Pick(1000, 30_000)
	for _, workers := range []int{0, 3} {
		w := &world{T: t, memory: transport.NewMemory()}
		alice, bob := w.start("alice"), w.start("bob")
		l := &runCounter{runs: make([]atomic.Int32, senders*each)}
		construct := func(context.Context, vat.Actor) (ticker.SubscriberServer, error) { return l, nil }
		policy := vat.Supervised(actors.Policy{Restarts: 1 << 20, MaxBackoff: 1, Children: actors.OneForAll})
		var own ticker.Subscriber
		if workers == 0 {
			own, _ = vat.SpawnActor[ticker.Subscriber](alice.Vat, ticker.SubscriberMethods, construct, policy)
		} else {
			own, _ = vat.SpawnPool[ticker.Subscriber](alice.Vat, workers, ticker.SubscriberMethods, construct, policy)
		}
		remote := ticker.Subscriber(w.troupe("alice").from("bob", greeting.Greeter(own)))

		var sending sync.WaitGroup
		for i := range senders {
			x, rnd := []ticker.Subscriber{own, remote}[i%2], rand.New(rand.NewPCG(uint64(i), 0))
			sending.Go(func() {
				for n := range each {
					if err := x.Update(vat.OneWay(t.Context()), uint32(i*each+n)); err != nil {
						t.Errorf("Update() = %v", err)
					}
					if rnd.IntN(100) == 0 {
						_ = alice.Tree()
						_ = vat.Restart(t.Context(), alice.Vat, own)
					}
				}
			})
		}
		sending.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		for _, m := range []*member{bob, alice} {
			if err := m.Shutdown(ctx); err != nil {
				t.Errorf("Shutdown() = %v", err)
			}
			for _, p := range m.reached {
				p.Release()
			}
			m.local.Release()
		}
		for alice.DeadLetters()+bob.DeadLetters() < l.failed.Load() && ctx.Err() == nil { // The last ones may be under way.
			time.Sleep(time.Millisecond)
		}
		cancel()
		wrong := 0
		for n := range l.runs {
			if l.runs[n].Load() != 1 {
				wrong++
			}
		}
		if dead := alice.DeadLetters() + bob.DeadLetters(); wrong > 0 || dead != l.failed.Load() {
			t.Errorf("with %d workers, %d messages did not run once, and %d panics made %d dead letters", workers, wrong, l.failed.Load(), dead)
		}
	}
}
