package saved_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/osutil/clock"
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

// TestBusyShardMoves keeps a shard busy with methods that always overlap, and adds a node. The shard moves unless a method hangs
// without vat.GoUntilShutdown. No step is cut off, and the shard's calls and other messages wait for a bounded time.
func TestBusyShardMoves(t *testing.T) {
	longtests.Slow(t)
	const second = time.Second
	objects := lastShard(60)
	for name, c := range map[string]struct {
		flows         int
		takes         time.Duration
		receiver      func(flow, step int) int // nil for reminders
		hangs         bool
		within, delay time.Duration // for the move, and for a quick message
	}{
		"own objects": {3, 5 * second, func(flow, _ int) int { return flow }, false, 12 * second, second},
		"long steps":  {3, 20 * second, func(flow, _ int) int { return flow }, false, 42 * second, second},
		"reminders":   {3, 5 * second, nil, false, 12 * second, second},
		"a hub":       {20, second / 4, func(int, int) int { return 0 }, false, 5 * second, second},
		"new objects": {3, 5 * second, func(flow, step int) int { return (3*step + flow) % 57 }, false, 40 * second, 11 * second},
		"a hung one":  {3, 5 * second, func(flow, _ int) int { return flow }, true, 60 * second, second},
	} {
		t.Run(name, func(t *testing.T) {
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
					if <-arrived; call > second || time.Since(began) > c.delay {
						t.Fatalf("a call took %v, and then a message %v", call, time.Since(began)-call)
					}
				}
				if hasMoved.Load() == c.hangs || c.hangs && steps.Load() < 27 {
					t.Errorf("the shard has moved: %v, after %d steps", hasMoved.Load(), steps.Load())
				}
				end()
				time.Sleep(c.takes * time.Duration(c.flows+1))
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
