package links

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

var megabyte = make([]byte, 1<<20)

// TestWorkerGetsProxiedMessages has three users send more than Limits.CallBytes through a node, which can't hold them back.
func TestWorkerGetsProxiedMessages(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	for i, r := range []role{client, behindNAT} {
		t.Run(string(r), func(t *testing.T) {
			longtests.Half(t, i, 0)
			simulate(t, func(t *testing.T, w *world) {
				worker := w.start("worker", r)
				worker.register(job{&w.journal, true})
				var sending sync.WaitGroup
				for i := range 3 {
					j := w.start(fmt.Sprint("user", i), client).pick(worker)
					defer j.Release()
					sending.Go(func() {
						for range 40 {
							must(0, j.Run(vat.OneWay(w.ctx), 0, 500, megabyte))
						}
					})
				}
				sending.Wait()
				time.Sleep(2 * time.Minute)
				if n := w.unnumbered.Load(); n != 120 {
					t.Errorf("%d of 120 messages have run", n)
				}
			})
		})
	}
}

// TestCrowdLeavesRoomAtWorker lets proxied messages exceed the node's share of a worker's memory.
func TestCrowdLeavesRoomAtWorker(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	simulate(t, func(t *testing.T, w *world) {
		w.limits.PeerBytes = 128 << 20
		worker := w.start("worker", client)
		w.limits = vat.Limits{}
		bystander := w.start("bystander", client)
		other := bystander.pick(worker)
		defer other.Release()
		worker.register(job{&w.journal, true})
		for i := range 2 {
			j := w.start(fmt.Sprint("user", i), client).pick(worker)
			defer j.Release()
			for range 300 {
				must(0, j.Run(vat.OneWay(w.ctx), 0, 2000, megabyte[:128<<10]))
			}
		}
		time.Sleep(time.Second)
		if err := other.Run(w.ctx, 0, 0, make([]byte, 4<<20)); err != nil {
			t.Errorf("a call to another object of the worker: %v", err)
		}
		time.Sleep(30 * time.Minute)
	})
}

// TestEachCallerHasOwnLimits lets one user exceed Limits.CallBytes at a worker, through the tail calls of a node.
func TestEachCallerHasOwnLimits(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	for _, r := range []role{listener, client} {
		t.Run(string(r), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.start("worker", r)
				greedy, modest := w.start("greedy", client), w.start("modest", client)
				for range 80 {
					go greedy.desk.Run(w.ctx, "worker", 0, 60_000, megabyte)
					time.Sleep(5 * time.Millisecond)
				}
				time.Sleep(time.Second)
				if n := w.unnumbered.Load(); n < 60 || n > 64 {
					t.Errorf("%d of the greedy user's calls are running, want nearly 64", n)
				}
				own := must(vatwork.Lookup[Desk](w.ctx, w.Node("bob"), "desk"))
				for name, d := range map[string]Desk{"another user": modest.desk, "the node": own} {
					if err := d.Run(w.ctx, "worker", 0, 0, megabyte); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				}
			})
		})
	}
}

// TestUserPassesWorkerOn passes a listening worker to a peer that it refuses on a user's word. That must not spoil Bob's handoff.
func TestUserPassesWorkerOn(t *testing.T) {
	// A user can't know whether a member is among the worker's Nodes, so a member dials, and is refused.
	for r, limit := range map[role]time.Duration{listener: 100 * time.Millisecond, member: laterWait} {
		t.Run(string(r), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				x, y, user := w.start("x", listener), w.start("y", r), w.start("user", client)
				toX, toY := user.pick(x), user.pick(y)
				if took := timed(func() { must(0, toY.CallBack(w.ctx, 0, toX)) }); took > limit {
					t.Errorf("the proxied call took %v", took)
				}
				time.Sleep(5 * time.Second)
				if !y.isDirect(y.pick(x), x) {
					t.Error("Bob's handoff is proxied")
				}
			})
		})
	}
}

// TestRestartedWorkerIsDirect shows that a worker's next run is dialed, although the previous one was unreachable.
func TestRestartedWorkerIsDirect(t *testing.T) {
	for _, wasConnected := range []bool{false, true} {
		t.Run(fmt.Sprint("connected=", wasConnected), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				x, user := w.start("x", listener), w.start("user", client)
				if wasConnected {
					defer user.pick(x).Release()
				}
				w.Partition("x")
				_ = kernel.Of(x.Vat()).Abort()
				_ = x.Finder.(*vatwork.Client).Close()
				ctx, cancel := context.WithTimeout(w.ctx, 3*time.Second)
				defer cancel()
				_ = user.desk.Pick(ctx, "x").Run(ctx, 0, 0, nil)
				w.Heal()
				x = w.start("x", listener)
				j := user.pick(x)
				if wasConnected { // The user's session with the previous run has to end first.
					time.Sleep(20 * time.Second)
				}
				if must(0, j.Run(w.ctx, 0, 0, nil)); !user.isDirect(j, x) {
					t.Error("the reference is proxied")
				}
			})
		})
	}
}

// TestDialIntoNATYields has a worker dial its caller in vain, for a tail call's results, just as the caller dials the worker.
// There are several pairs, because the order of their IDs matters.
func TestDialIntoNATYields(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		orders := map[bool]bool{}
		for i := 0; len(orders) < 2; i++ {
			worker, user := w.start(fmt.Sprint("worker", i), listener), w.start(fmt.Sprint("user", i), behindNAT)
			orders[worker.Vat().ID() < user.Vat().ID()] = true
			var j Job
			took := timed(func() {
				must(0, user.desk.Run(w.ctx, worker.name, 0, 0, nil))
				j = user.pick(worker)
			})
			time.Sleep(15 * time.Second) // The abandoned dial must not end the session.
			if err := j.Run(w.ctx, 0, 0, nil); err != nil || took > time.Second || !user.isDirect(j, worker) {
				t.Errorf("the handoff took %v, is direct: %v, and its call has returned %v", took, user.isDirect(j, worker), err)
			}
		}
	})
}
