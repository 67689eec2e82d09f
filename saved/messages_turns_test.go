package saved_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// These tests are about how messages and reminders share their receivers' node.

// A remindedWallet runs the script "reminder" for each of its reminders.
type remindedWallet struct {
	*wallet
	post *post
}

func (w remindedWallet) OnReminder(ctx context.Context, _ string) error {
	return w.post.scripts["reminder"](ctx, w.wallet)
}

// deployWith starts a host of the kind "shared" whose wallets have reminders.
func (p *post) deployWith(name string, o ServeOptions) {
	p.hosts = append(p.hosts, name)
	p.sim.Deploy(name, func(ctx context.Context, node *vatwork.Node) error {
		o.Shared = p.sim.Database(node)
		_, err := Serve(ctx, node, o, KindOf("shared", walletapi.WalletMethods, func(ctx context.Context, f walletapi.Funds) (walletapi.WalletServer, error) {
			return remindedWallet{walletapi.Open(node, "shared/"+Key(ctx), f, p.script), p}, nil
		}))
		return err
	})
}

func (p *post) remind(address string, n int) error {
	return p.in(address, func(ctx context.Context, _ *wallet) error {
		var all []Change
		for i := range n {
			all = append(all, Reminder(fmt.Sprint(i), Now(ctx)))
		}
		return Write(ctx, all...)
	})
}

// hangUntil returns a script that counts its runs, and waits for the end of ctx.
func hangUntil(over context.Context, runs *atomic.Int64) func(context.Context, *wallet) error {
	return func(ctx context.Context, _ *wallet) error {
		runs.Add(1)
		vat.Go(ctx)
		select {
		case <-over.Done():
		case <-ctx.Done():
		}
		return ctx.Err()
	}
}

// TestBackgroundLeavesRoomForCalls lets reminders, and messages from three nodes, hang at more objects than may be active.
func TestBackgroundLeavesRoomForCalls(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		over, end := context.WithCancel(t.Context())
		defer end()
		var runs, calls atomic.Int64
		p := newPost(t, sim, scripts{"hang": hangUntil(over, &runs), "reminder": hangUntil(over, &runs), "call": hangUntil(over, &calls)})
		p.deployWith("one", ServeOptions{MaxActive: 64})
		p.deploy("two", "left")
		p.deploy("three", "right")
		for i := range 120 {
			kind := []string{"shared", "left", "right"}[i%3]
			if i%4 == 3 {
				p.check(p.remind(fmt.Sprint("shared/r", i), 1))
			} else {
				p.check(p.tell(fmt.Sprint(kind, "/s", i), fmt.Sprint("shared/r", i), "hang", 1))
			}
		}
		var callers sync.WaitGroup
		for i := range 8 {
			callers.Go(func() { _ = p.at(fmt.Sprint("shared/c", i)).Run(t.Context(), "call") })
		}
		if time.Sleep(time.Second); runs.Load() < 32 || calls.Load() != 8 {
			t.Errorf("%d messages and reminders are running, and %d of 8 calls", runs.Load(), calls.Load())
		}
		end()
		callers.Wait()
		if p.awaitDelivery(5 * time.Second); runs.Load() != 120 {
			t.Errorf("120 messages and reminders have run %d times", runs.Load())
		}
	})
}

// TestNestedCallsLeaveRoom has more slow messages or reminders than may run, and each waits for another object. Calls still get in.
func TestNestedCallsLeaveRoom(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	for _, work := range []string{"messages", "reminders"} {
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			over, end := context.WithCancel(t.Context())
			defer end()
			var runs atomic.Int64
			p := newPost(t, sim, scripts{"hang": hangUntil(over, &runs), "add": addCent})
			nested := func(ctx context.Context, _ *wallet) error { return p.at("shared/behind "+Key(ctx)).Run(ctx, "hang") }
			p.scripts["nested"], p.scripts["reminder"] = nested, nested
			p.deployWith("one", ServeOptions{MaxActive: 64})
			for i := range 64 {
				if work == "messages" {
					p.check(p.tell(fmt.Sprint("shared/s", i), fmt.Sprint("shared/r", i), "nested", 1))
				} else {
					p.check(p.remind(fmt.Sprint("shared/r", i), 1))
				}
			}
			time.Sleep(time.Second)
			p.check(p.at("shared/bystander").Run(t.Context(), "add"))
			if runs.Load() < 28 {
				t.Errorf("only %d %s are running", runs.Load(), work)
			}
			end()
			time.Sleep(5 * time.Second)
		})
	}
}

// TestOneSenderUsesIdleRoom sends 600 messages of 10 seconds, which need two rounds with a MaxActive of 1,000.
func TestOneSenderUsesIdleRoom(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		slow := func(ctx context.Context, _ *wallet) error { clock.Sleep(ctx, 10*time.Second); return nil }
		p := newPost(t, sim, scripts{"slow": slow})
		p.deployWith("one", ServeOptions{MaxActive: 1000})
		p.check(p.in("shared/sender", func(ctx context.Context, _ *wallet) error {
			return Write(ctx, Send(func(ctx context.Context) (err error) {
				for i := 0; i < 600 && err == nil; i++ {
					err = At[walletapi.Wallet](sim.Node("one"), "shared", fmt.Sprint(i)).Run(ctx, "slow")
				}
				return err
			}))
		}))
		p.awaitDelivery(23 * time.Second)
	})
}

// TestOneObjectTakesOnePlace has more messages and reminders hang at an object than its mailbox or MaxActive allow calls or
// objects. Half of the messages are retries. They all run, and so do calls and other messages.
func TestOneObjectTakesOnePlace(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		over, end := context.WithCancel(t.Context())
		defer end()
		var runs atomic.Int64
		hang := hangUntil(over, &runs)
		p := newPost(t, sim, scripts{"hang": hang, "reminder": hang, "add": addCent})
		p.scripts["flaky"] = func(ctx context.Context, w *wallet) error {
			if Now(ctx).Sub(Due(ctx)) < 400*time.Millisecond {
				return fail(ctx, w)
			}
			return hang(ctx, w)
		}
		o := ServeOptions{MaxActive: 16}
		o.Admission.Calls = 8
		p.deployWith("one", o)
		for i := range 40 {
			p.check(p.tell(fmt.Sprint("shared/", i), "shared/hub", []string{"flaky", "hang"}[i/20], 1))
			if i == 19 {
				time.Sleep(2 * time.Second)
			}
		}
		p.check(p.remind("shared/hub", 20))
		p.check(errors.Join(p.tell("shared/a", "shared/hub", "add", 1), p.tell("shared/a", "shared/b", "add", 1)))
		if time.Sleep(time.Second); runs.Load() != 60 {
			t.Errorf("%d of 60 messages and reminders are running", runs.Load())
		}
		p.wantCents("shared/hub", 1)
		p.wantCents("shared/b", 1)
	})
}

// TestBacklogsYieldOnFullNode fills a node with objects that each have a minute of messages or reminders.
func TestBacklogsYieldOnFullNode(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	for _, work := range []string{"messages", "reminders"} {
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			var runs atomic.Int64
			slow := func(ctx context.Context, _ *wallet) error { runs.Add(1); clock.Sleep(ctx, time.Second); return nil }
			p := newPost(t, sim, scripts{"slow": slow, "reminder": slow, "add": addCent})
			p.deployWith("one", ServeOptions{MaxActive: 14})
			for i := range 7 {
				if work == "messages" {
					p.check(p.tell(fmt.Sprint("shared/s", i), fmt.Sprint("shared/r", i), "slow", 60))
				} else {
					p.check(p.remind(fmt.Sprint("shared/r", i), 60))
				}
			}
			p.check(p.tell("shared/a", "shared/b", "add", 1))
			time.Sleep(6 * time.Second)
			p.wantCents("shared/b", 1)
			if time.Sleep(time.Minute); runs.Load() != 7*60 || p.metric("failed_messages_total")+p.metric("failed_wakes_total") > 0 {
				t.Errorf("%d %s have run %d times, or some have failed", 7*60, work, runs.Load())
			}
		})
	}
}

// The next two tests pull in opposite directions: a reload interrupts other messages, and without one, a change is doubled.

// TestFailureAfterGoReloads has an account apply each amount after vat.Go, and fail without a write if it isn't covered yet. A
// debit comes just before four credits, and is booked once.
func TestFailureAfterGoReloads(t *testing.T) {
	atPost(t, func(p *post) {
		mu := make(chan struct{}, 1)
		for name, cents := range map[string]int64{"debit": -50, "credit": 30} {
			p.scripts[name] = func(ctx context.Context, w *wallet) error {
				vat.Go(ctx)
				if !clock.Sleep(ctx, 100*time.Millisecond) {
					return ctx.Err()
				}
				mu <- struct{}{}
				defer func() { <-mu }()
				if w.Cents += cents; w.Cents < 0 {
					return errors.New("not covered yet")
				}
				return StartWrite(ctx, Recipe(w.Funds))
			}
		}
		for i, script := range []string{"debit", "credit", "credit", "credit", "credit"} {
			p.check(p.tell(fmt.Sprint("shared/", i), "shared/account", script, 1))
			time.Sleep(20 * time.Millisecond)
		}
		p.awaitDelivery(time.Minute)
		p.wantCents("shared/account", 70)
	})
}

// TestInterruptedMessageFinishes has a message fail again and again beside a slow one, which the reloads don't starve.
func TestInterruptedMessageFinishes(t *testing.T) {
	atPost(t, func(p *post) {
		var runs atomic.Int64
		p.scripts["slow"] = func(ctx context.Context, w *wallet) error {
			runs.Add(1)
			vat.Go(ctx)
			if !clock.Sleep(ctx, 5*time.Second) {
				return ctx.Err()
			}
			return addCent(ctx, w)
		}
		p.scripts["flaky"] = func(ctx context.Context, w *wallet) error { vat.Go(ctx); return fail(ctx, w) }
		p.check(p.tell("shared/a", "shared/worker", "slow", 1))
		time.Sleep(time.Second)
		p.check(p.tell("shared/b", "shared/worker", "flaky", 1))
		time.Sleep(7 * time.Second)
		if p.wantCents("shared/worker", 1); runs.Load() != 2 {
			t.Errorf("the slow message has run %d times", runs.Load())
		}
	})
}
