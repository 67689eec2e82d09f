package api

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

func (tr *troupe) pool(size int, p actors.Policy) (greeting.Greeter, error) {
	return vat.SpawnPool[greeting.Greeter](tr.vat, size, puppetMethods,
		func(_ context.Context, self vat.Actor) (*puppet, error) { return tr.construct(self) }, vat.Named("p"), vat.Supervised(p))
}

// TestPoolSharesCalls has one worker that hangs. The other two take all further calls, two at a time.
func TestPoolSharesCalls(t *testing.T) {
	for _, caller := range []string{"alice", "bob"} {
		onStage(t, func(tr *troupe) {
			own, _ := tr.pool(3, actors.Policy{})
			tr.wantLog("+p/1 +p/2 +p/3")
			x := tr.from(caller, own)
			stuck, start := tr.begin(x, "hang"), time.Now()
			var waits []func() (string, error)
			for range 6 {
				waits = append(waits, tr.begin(x, "second"))
			}
			byWorker := map[string]int{}
			for _, wait := range waits {
				worker, _ := wait()
				byWorker[worker]++
			}
			if len(byWorker) != 2 || time.Since(start) != 3*time.Second {
				t.Errorf("six calls took %v at %v, want 3s at two workers", time.Since(start), byWorker)
			}
			_, _ = stuck()
			x.Release()
			own.Release()
			time.Sleep(time.Second)
			tr.wantInAnyOrder("-p/1 -p/2 -p/3")
		})
	}
}

// TestPoolRestarts restarts the workers together, and then the whole pool. Calls that wait for a worker survive both.
func TestPoolRestarts(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x, _ := tr.pool(2, actors.Policy{Children: actors.OneForAll})
		tr.takeLog()
		running, failing, queued := tr.begin(x, "wait"), tr.begin(x, "second panic"), tr.begin(x, "")
		_, err := failing()
		tr.wantText("the call that panics", err, "on purpose")
		_, err = running()
		tr.wantText("the call on the other worker", err, "its sibling")
		if _, err := queued(); err != nil {
			t.Errorf("the queued call = %v", err)
		}
		tr.takeLog()

		_, _, queued = tr.begin(x, "wait"), tr.begin(x, "wait"), tr.begin(x, "")
		_ = vat.Restart(tr.Context(), tr.vat, x)
		if _, err := queued(); err != nil {
			t.Errorf("the call that was queued during the pool's restart = %v", err)
		}
		tr.wantInAnyOrder("+p/1 +p/2 -p/1 -p/2 canceled canceled")

		_, _ = x.Greet(tr.Context(), "stop")
		if log := tr.takeLog(); log != "-p/1 +p/1" && log != "-p/2 +p/2" {
			t.Errorf("after a worker's Stop, the actors did %q", log)
		}

		_, _, queued = tr.begin(x, "wait"), tr.begin(x, "wait"), tr.begin(x, "")
		_ = vat.Stop(tr.Context(), tr.vat, x, gameOver)
		if _, err := queued(); !errors.Is(err, gameOver) {
			t.Errorf("the call that was queued when the pool stopped = %v", err)
		}
	})
}

// TestPoolSkipsWorkersOutOfService has idle workers that restart after a timer's panic, and that the pool's restart has
// stopped. Calls go to neither.
func TestPoolSkipsWorkersOutOfService(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x, _ := tr.pool(2, actors.Policy{})
		tr.takeLog()
		tr.endings["p/1"] = "hang"
		tr.puppet("p/1").self.Do(func() { panic("while idle") })
		tr.wantLog("-p/1")
		tr.wantAnswer(x, "p/2#1")
		tr.wantAnswer(x, "p/2#1")
		time.Sleep(time.Minute)
		tr.wantLog("+p/1")

		tr.endings["p/2"] = "hang"
		go vat.Restart(tr.Context(), tr.vat, x)
		tr.wantInAnyOrder("-p/1 -p/2")
		for _, wait := range []func() (string, error){tr.begin(x, "hang"), tr.begin(x, "hang")} {
			if got, err := wait(); got != "p/1#3" && got != "p/2#2" {
				t.Errorf("a call during the pool's restart = %q, %v", got, err)
			}
		}
	})
}

// TestPoolTakesCallBack restarts a pool while a call waits behind a timer of its worker.
func TestPoolTakesCallBack(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x, _ := tr.pool(1, actors.Policy{})
		tr.takeLog()
		_, _ = tr.puppet("p/1").self.After(0, func(ctx context.Context) { <-ctx.Done() })
		synctest.Wait()
		queued := tr.begin(x, "")
		_ = vat.Restart(tr.Context(), tr.vat, x)
		if got, err := queued(); got != "p/1#2" {
			t.Errorf("the queued call = %q, %v", got, err)
		}
	})
}

// TestPoolMistakes has bad sizes, a worker that can't start, and a caller that gives up.
func TestPoolMistakes(t *testing.T) {
	onStage(t, func(tr *troupe) {
		for _, size := range []int{0, -1, 1 << 20} {
			_, err := tr.pool(size, actors.Policy{})
			tr.wantText("SpawnPool()", err, "want 1 to 65536 workers")
		}
		tr.refusals["p/2"] = 1
		if _, err := tr.pool(3, actors.Policy{}); !errors.Is(err, errRefused) {
			t.Errorf("SpawnPool() = %v, want %v", err, errRefused)
		}
		tr.wantLog("+p/1 !p/2 -p/1")

		x, _ := tr.pool(1, actors.Policy{})
		stuck := tr.begin(x, "hang")
		ctx, cancel := context.WithTimeout(tr.Context(), time.Second)
		defer cancel()
		if _, err := x.Greet(ctx, "panic"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a call that finds no worker = %v", err)
		}
		_, _ = stuck()
		synctest.Wait()
		tr.wantAnswer(x, "p/1#2") // The first instance was that of the pool that failed.
	})
}

// TestPoolDeadlock lets all workers of a pool call the pool, directly or through an actor of another vat. One call fails, and
// the others finish. None fails while a worker is only slow or has called Go, or if a timeout of a method ends the cycle.
func TestPoolDeadlock(t *testing.T) {
	for _, tt := range []struct {
		calls     []string // one for each worker
		deadlocks int
	}{
		{[]string{"self"}, 1},
		{[]string{"self", "self"}, 1},
		{[]string{"self", "go", "self", "go"}, 0},
		{[]string{"remote"}, 1},
		{[]string{"self", "remote", "self"}, 1},
		{[]string{"self", "self", "slow"}, 0},
		{[]string{"self", "timeout"}, 0},
	} {
		inHall(t, func(h *hall) {
			var pool, remote greeting.Greeter
			work := script(func(ctx context.Context, how string) (string, error) {
				switch time.Sleep(time.Millisecond); how {
				case "":
					return "", nil
				case "slow":
					time.Sleep(time.Minute)
					return "", nil
				case "remote":
					return remote.Greet(ctx, "")
				case "go":
					vat.Go(ctx)
				case "timeout":
					ctx, cancel := context.WithTimeout(ctx, time.Minute)
					defer cancel()
					if _, err := pool.Greet(ctx, ""); !errors.Is(err, context.DeadlineExceeded) {
						return "", err
					}
					return "", nil
				}
				return pool.Greet(ctx, "")
			})
			pool, err := vat.SpawnPool[greeting.Greeter](h.at("alice").Vat, len(tt.calls), greeting.GreeterMethods,
				func(context.Context, vat.Actor) (greeting.GreeterServer, error) { return work, nil })
			if err != nil {
				t.Fatal(err)
			}
			defer pool.Release()
			atAlice, atBob := &troupe{world: h.world, vat: h.at("alice").Vat}, &troupe{world: h.world, vat: h.at("bob").Vat}
			back := atAlice.from("bob", pool)
			remote = atBob.from("alice", h.spawn("bob", "remote", back.Greet))

			ctx, cancel := context.WithTimeout(h.Context(), time.Hour)
			defer cancel()
			results, deadlocks := make(chan error), 0
			for _, how := range tt.calls {
				go func() { _, err := pool.Greet(ctx, how); results <- err }()
			}
			for range tt.calls {
				if err := <-results; errors.Is(err, vat.Deadlock) {
					deadlocks++
				} else if err != nil {
					t.Errorf("%v: Greet() = %v", tt.calls, err)
				}
			}
			if deadlocks != tt.deadlocks {
				t.Errorf("%v: %d calls failed as deadlocks, want %d", tt.calls, deadlocks, tt.deadlocks)
			}
		}, "alice", "bob")
	}
}
