package api

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

func (h *hall) spawnPool(size int, work script) greeting.Greeter {
	pool, err := vat.SpawnPool[greeting.Greeter](h.at("alice").Vat, size, greeting.GreeterMethods,
		func(context.Context, vat.Actor) (greeting.GreeterServer, error) { return work, nil }, vat.Named("pool"))
	if err != nil {
		h.Fatal(err)
	}
	return h.keep(pool)
}

// greetAll makes n concurrent calls, and returns how long they took.
func (h *hall) greetAll(x greeting.Greeter, n int, name string) time.Duration {
	ctx, cancel := context.WithTimeout(h.Context(), time.Hour)
	defer cancel()
	var calls sync.WaitGroup
	began := time.Now()
	for range n {
		calls.Go(func() {
			if _, err := x.Greet(ctx, name); err != nil {
				h.Errorf("Greet(%q) = %v", name, err)
			}
		})
	}
	calls.Wait()
	return time.Since(began)
}

// A gauge records how many goroutines work at the same time.
type gauge struct {
	mu        sync.Mutex
	now, most int
}

func (g *gauge) work(d time.Duration) {
	add := func(n int) {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.now += n
		g.most = max(g.most, g.now)
	}
	add(1)
	time.Sleep(d)
	add(-1)
}

// Methods that have called Go wait for their own pool. All finish without an idle worker, and no more than two work at once.
func TestPoolRecursion(t *testing.T) {
	inHall(t, func(h *hall) {
		var pool greeting.Greeter
		var g gauge
		pool = h.spawnPool(2, func(ctx context.Context, levels string) (_ string, err error) {
			vat.Go(ctx)
			g.work(time.Millisecond)
			if levels != "" {
				_, err = pool.Greet(ctx, levels[1:])
				g.work(time.Millisecond)
			}
			return "", err
		})
		if took := h.greetAll(pool, 20, "xx"); took != 50*time.Millisecond || g.most != 2 {
			t.Errorf("100 steps of 1ms took %v, with up to %d at once, want 50ms and 2", took, g.most)
		}
	}, "alice")
}

// The recursion passes through another vat. Once it is over, the size again bounds the calls that wait for that vat.
func TestPoolRecursionThroughPeer(t *testing.T) {
	for _, size := range []int{1, 3} {
		inHall(t, func(h *hall) {
			var remote greeting.Greeter
			var g gauge
			pool := h.spawnPool(size, func(ctx context.Context, how string) (string, error) {
				if how == "" {
					return "", nil
				}
				vat.Go(ctx)
				time.Sleep(time.Millisecond)
				return remote.Greet(ctx, how)
			})
			back := h.give(pool, "alice", "bob")
			remote = h.give(h.spawn("bob", "remote", func(ctx context.Context, how string) (string, error) {
				vat.Go(ctx)
				if how == "back" {
					return back.Greet(ctx, "")
				}
				g.work(3 * time.Second)
				return "", nil
			}), "bob", "alice")
			if took := h.greetAll(pool, 100, "back"); took > 2*time.Second {
				t.Errorf("size %d: the calls took %v", size, took)
			}
			time.Sleep(time.Second)
			if h.greetAll(pool, 10, "slow"); g.most != size {
				t.Errorf("%d workers made %d calls at once", size, g.most)
			}
		}, "alice", "bob")
	}
}

func TestPoolServesMethodsThatRunUntilShutdown(t *testing.T) {
	inHall(t, func(h *hall) {
		var served atomic.Int32
		pool := h.spawnPool(2, func(ctx context.Context, _ string) (string, error) {
			ctx = vat.GoUntilShutdown(ctx)
			served.Add(1)
			<-ctx.Done()
			return "", nil
		})
		for range 10 {
			go pool.Greet(h.Context(), "")
		}
		if synctest.Wait(); served.Load() != 10 {
			t.Errorf("%d of 10 calls have begun", served.Load())
		}
		_ = vat.Stop(h.Context(), h.at("alice").Vat, pool, nil)
	}, "alice")
}

// A poison pill waits for an earlier call only until that calls Go.
func TestPoisonStopsPoolAfterGo(t *testing.T) {
	inHall(t, func(h *hall) {
		pool := h.spawnPool(2, func(ctx context.Context, _ string) (string, error) {
			time.Sleep(time.Second)
			<-vat.GoUntilShutdown(ctx).Done()
			return "", nil
		})
		ctx, cancel := context.WithTimeout(h.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		wait := vat.Start(ctx, func(ctx context.Context) error { _, err := pool.Greet(ctx, ""); return err })
		h.at("alice").ActorSystem().Root.Poison(h.at("alice").PID("object/pool"))
		if _ = wait(); time.Since(began) != time.Second {
			t.Errorf("the pool stopped after %v, want 1s", time.Since(began))
		}
	}, "alice")
}
