package saved_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// lastShard returns the addresses of objects in the last shard, which moves when a second node joins.
func lastShard(n int) (all []string) {
	for i := 0; len(all) < n; i++ {
		if key := fmt.Sprint(i); storeapi.SlotOf(storeapi.KeyID("shared", key)) == storeapi.Slots-1 {
			all = append(all, "shared/"+key)
		}
	}
	return all
}

// The next two tests pull in opposite directions: a shard moves by holding back its slow jobs, and those must not pause for good.

// TestBusyShardMoves keeps a shard busy with methods that always overlap, and adds a node. The shard moves unless a method hangs
// without vat.GoUntilShutdown, or each step is at a new object. No step is cut off, and the shard's calls and other messages
// don't wait.
func TestBusyShardMoves(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	const second = time.Second
	objects := lastShard(60)
	for name, c := range map[string]struct {
		flows        int
		takes        time.Duration
		receiver     func(flow, step int) int // nil for reminders
		hangs, moves bool
		within       time.Duration
	}{
		"own objects": {3, 5 * second, func(flow, _ int) int { return flow }, false, true, 12 * second},
		"long steps":  {3, 20 * second, func(flow, _ int) int { return flow }, false, true, 42 * second},
		"reminders":   {3, 5 * second, nil, false, true, 12 * second},
		"a hub":       {20, second / 4, func(int, int) int { return 0 }, false, true, 5 * second},
		"new objects": {3, 5 * second, func(flow, step int) int { return (3*step + flow) % 57 }, false, false, 45 * second},
		"a hung one":  {3, 5 * second, func(flow, _ int) int { return flow }, true, false, 60 * second},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "long steps" || name == "new objects" {
				longtests.Extra(t)
			}
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				over, end := context.WithCancel(t.Context())
				defer end()
				var steps, hung atomic.Int64
				var hasMoved atomic.Bool
				arrived := make(chan struct{}, 1)
				work := func(ctx context.Context) bool {
					if Node(ctx).Name() == "two" {
						hasMoved.Store(true)
					}
					if !clock.Sleep(ctx, c.takes) {
						t.Error("a method was cut off")
					}
					steps.Add(1)
					return over.Err() == nil
				}
				p := newPost(t, sim, scripts{"hang": hangUntil(over, &hung)})
				p.scripts["wait"] = func(ctx context.Context, w *wallet) error { return p.scripts["hang"](vat.GoUntilShutdown(ctx), w) }
				p.scripts["quick"] = func(context.Context, *wallet) error { arrived <- struct{}{}; return nil }
				p.scripts["reminder"] = func(ctx context.Context, _ *wallet) error {
					if !work(ctx) {
						return nil
					}
					return Write(ctx, Reminder("0", Now(ctx)))
				}
				for flow := range c.flows { // Each flow goes through an object of another store.
					var step atomic.Int64
					job, relay := fmt.Sprint("work", flow), fmt.Sprint("relay", flow)
					p.scripts[job] = func(ctx context.Context, w *wallet) error {
						if !work(ctx) {
							return nil
						}
						return Write(ctx, sendScript(w.At("filed/"+relay), relay, 1))
					}
					p.scripts[relay] = func(ctx context.Context, w *wallet) error {
						return Write(ctx, sendScript(w.At(objects[c.receiver(flow, int(step.Add(1)))]), job, 1))
					}
				}
				p.deployWith("one", ServeOptions{})
				p.deploy("solo", "filed")
				p.check(p.tell("filed/a", objects[57], "wait", 1))
				if c.hangs {
					p.check(p.tell("filed/a", objects[58], "hang", 1))
				}
				for flow := range c.flows {
					if c.receiver == nil {
						p.check(p.remind(objects[flow], 1))
					} else {
						p.check(p.at(fmt.Sprint("filed/relay", flow)).Run(t.Context(), fmt.Sprint("relay", flow)))
					}
					time.Sleep(c.takes / time.Duration(c.flows))
				}
				p.deployWith("two", ServeOptions{})
				for joined := time.Now(); !hasMoved.Load() && time.Since(joined) < c.within; time.Sleep(second / 2) {
					began := time.Now()
					p.wantCents(objects[59], 0)
					call := time.Since(began)
					p.check(p.tell("filed/a", objects[59], "quick", 1))
					if <-arrived; call > second || time.Since(began) > second {
						t.Fatalf("a call took %v, and then a message %v", call, time.Since(began)-call)
					}
				}
				if hasMoved.Load() != c.moves || c.hangs && steps.Load() < 27 {
					t.Errorf("the shard has moved: %v, after %d steps", hasMoved.Load(), steps.Load())
				}
				end()
				time.Sleep(c.takes * time.Duration(c.flows+1))
			})
		})
	}
}

// TestMoveStopsHoldingBack adds a node, and keeps a shard from moving: its jobs end too far apart, or long calls make each attempt
// fail. Its workers pause for at most a minute each. If the calls end before that is used up, the shard still moves.
func TestMoveStopsHoldingBack(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	const second = time.Second
	objects := lastShard(3)
	for name, c := range map[string]struct {
		jobs  []time.Duration // by worker
		calls int             // of 10 seconds, which overlap
		moves bool
	}{
		"long jobs":        {[]time.Duration{140 * second, 140 * second}, 0, false},
		"long calls":       {[]time.Duration{25 * second, 58 * second}, 100, false},
		"a few long calls": {[]time.Duration{15 * second, 15 * second}, 8, true},
	} {
		t.Run(name, func(t *testing.T) {
			if c.calls > 0 {
				longtests.Only(t)
			}
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				over, end := context.WithCancel(t.Context())
				defer end()
				var paused atomic.Int64
				var hasMoved atomic.Bool
				p := newPost(t, sim, scripts{
					"call": func(ctx context.Context, _ *wallet) error { vat.Go(ctx); clock.Sleep(over, 10*second); return nil },
					"job": func(ctx context.Context, w *wallet) error {
						hasMoved.Store(Node(ctx).Name() == "two")
						if wait := Now(ctx).Sub(Due(ctx)); wait > time.Second {
							paused.Add(int64(wait))
						}
						if !clock.Sleep(over, c.jobs[slices.Index(objects, "shared/"+Key(ctx))]) {
							return nil
						}
						return Write(ctx, sendScript(w.At("shared/"+Key(ctx)), "job", 1))
					},
				})
				p.deployWith("one", ServeOptions{})
				for _, worker := range objects[:2] {
					p.check(p.tell(worker, worker, "job", 1))
					time.Sleep(c.jobs[0] / 2)
				}
				go func() {
					for i := 0; i < c.calls && over.Err() == nil; i++ {
						go p.at(objects[2]).Run(over, "call")
						clock.Sleep(over, 9*second)
					}
				}()
				p.deployWith("two", ServeOptions{})
				time.Sleep(6 * time.Minute)
				if total := time.Duration(paused.Load()); total == 0 || total > 2*(time.Minute+time.Second) || hasMoved.Load() != c.moves {
					t.Errorf("two workers have paused for %v, and have moved: %v", total, hasMoved.Load())
				}
				end()
				time.Sleep(time.Second)
			})
		})
	}
}

// TestSoleNodeKeepsItsShare adds a node to one that has had no other member for a while. The first must not take itself for cut off:
// it would give away all its idle shards, and then keep the busy ones as its share.
func TestSoleNodeKeepsItsShare(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		var moved atomic.Int64
		p := &post{T: t, sim: sim, scripts: scripts{"where": func(ctx context.Context, _ *wallet) error {
			if Node(ctx).Name() != "one" {
				moved.Add(1)
			}
			return nil
		}}}
		started := time.Now()
		p.deployWith("one", ServeOptions{})
		p.front = sim.Node("one")
		time.Sleep(time.Until(started.Add(10100 * time.Millisecond))) // just after it has looked for other members
		p.deployWith("two", ServeOptions{})
		for i := range 200 {
			if key := fmt.Sprint(i); storeapi.SlotOf(storeapi.KeyID("shared", key)) < storeapi.Slots/2 {
				p.check(p.at("shared/"+key).Run(t.Context(), "where"))
				time.Sleep(30 * time.Millisecond)
			}
		}
		if moved.Load() > 0 {
			t.Errorf("%d objects of the first node's share have moved", moved.Load())
		}
	})
}
