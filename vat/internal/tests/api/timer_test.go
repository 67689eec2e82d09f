package api

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

func (tr *troupe) noter(event string) func(context.Context) {
	return func(context.Context) { tr.note(event) }
}

// TestTimersRunInTurn lets timers come due while a method runs. They wait for it, and ticks don't pile up.
func TestTimersRunInTurn(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x := tr.mustSpawn(role{name: "x"})
		self := tr.puppet("x").self
		_, _ = self.After(2*time.Second, tr.noter("after"))
		cancelQueued, _ := self.After(3*time.Second, tr.noter("too late"))
		cancelTicks, _ := self.Every(7*time.Second, tr.noter("tick"))
		wait := tr.begin(x, "hang")
		time.Sleep(59 * time.Second)
		tr.wantLog("")
		cancelQueued()
		_, _ = wait()
		tr.wantLog("after tick")
		time.Sleep(10 * time.Second) // to 70 s: the ticks stay on their grid
		tr.wantLog("tick tick")
		cancelTicks()
		time.Sleep(time.Minute)
		tr.wantLog("")
	})
}

// TestTimersEndWithInstance restarts an actor with a timer that is queued, one that is not due, and an old handle.
func TestTimersEndWithInstance(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x := tr.mustSpawn(role{name: "x"})
		self := tr.puppet("x").self
		_, _ = self.After(time.Second/2, tr.noter("queued"))
		_, _ = self.Every(time.Minute, tr.noter("tick"))
		_, _ = x.Greet(tr.Context(), "second panic")
		time.Sleep(time.Hour)
		if self.Do(func() { tr.note("do") }) || self.Context().Err() == nil {
			t.Error("the handle of the old instance still works")
		}
		self.Stop(nil)
		_, err := self.After(0, tr.noter("after"))
		tr.wantText("After()", err, "this instance of object/x has ended")
		tr.wantLog("-x +x")
		tr.wantAnswer(x, "x#2")
	})
}

// TestTimerIsLikeMethod uses Go and Self in a timer. Timers don't keep their actor alive.
func TestTimerIsLikeMethod(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x := tr.mustSpawn(role{name: "x"})
		self := tr.puppet("x").self
		_, _ = self.Every(time.Second, func(ctx context.Context) {
			vat.Go(ctx)
			me := vat.Self[greeting.Greeter](ctx)
			defer me.Release()
			answer, _ := me.Greet(ctx, "")
			tr.note(vat.ActorOf(ctx).Name() + "=" + answer)
		})
		time.Sleep(time.Second)
		tr.wantLog("object/x=x#1")
		for _, period := range []time.Duration{0, -time.Second} {
			_, err := self.Every(period, tr.noter(""))
			tr.wantText("Every()", err, "must be positive")
		}
		x.Release()
		tr.wantLog("-x")
	})
}

// TestMonitor watches local and remote actors, which restart, stop, are released, or are lost with their vat.
func TestMonitor(t *testing.T) {
	for _, host := range []string{"alice", "bob"} {
		onStage(t, func(tr *troupe) {
			tr.mustSpawn(role{name: "watcher"})
			others := tr.troupe(host)
			monitor := func(name string) (own, held greeting.Greeter, cancel func()) {
				own = others.mustSpawn(role{name: name})
				held = others.from("alice", own)
				cancel, _ = vat.Monitor(tr.puppet("watcher").self, held, func(_ context.Context, reason error) {
					if errors.Is(reason, gameOver) {
						name += ":over"
					}
					tr.note(name)
				})
				synctest.Wait()
				return own, held, cancel
			}
			own, held, _ := monitor("a")
			_, _ = own.Greet(tr.Context(), "panic")
			tr.wantLog("")
			_, _ = own.Greet(tr.Context(), "stop")
			tr.wantLog("a:over")
			_, _ = vat.Monitor(tr.puppet("watcher").self, held, func(context.Context, error) { tr.note("again") })
			tr.wantLog("again")

			own, held, _ = monitor("b")
			own.Release()
			held.Release()
			time.Sleep(time.Second)
			others.wantLog("-b")
			tr.wantLog("b")

			own, _, cancel := monitor("c")
			cancel()
			_, _ = own.Greet(tr.Context(), "stop")
			own, _, _ = monitor("d")
			_, _ = tr.tell("watcher", "panic")
			synctest.Wait()
			_, _ = own.Greet(tr.Context(), "stop")
			tr.wantLog("-watcher +watcher")

			if host == "bob" {
				monitor("e")
				tr.at("bob").close()
				tr.wantLog("e")
			}
		})
	}
}

// TestMonitorFollowsMessages lets a remote actor send many messages, and stop. Its monitor runs after the last one.
func TestMonitorFollowsMessages(t *testing.T) {
	onStage(t, func(tr *troupe) {
		bob := tr.troupe("bob")
		toWatcher, sender := tr.from("bob", tr.mustSpawn(role{name: "watcher"})), bob.mustSpawn(role{name: "x"})
		watcher, x := tr.puppet("watcher"), bob.puppet("x").self
		got := make(chan int, 1)
		_, _ = vat.Monitor(watcher.self, bob.from("alice", sender), func(context.Context, error) { got <- len(watcher.prices) })
		warmUp(tr, toWatcher)
		x.Do(func() {
			send(tr, toWatcher, countTo(3000)...)
			x.Stop(nil)
		})
		if n := <-got; n != 3000 {
			t.Errorf("the monitor ran after %d of 3000 messages", n)
		}
	})
}

// TestTimersDontKeepActorAlive releases an actor whose timers are never all idle.
func TestTimersDontKeepActorAlive(t *testing.T) {
	for name, start := range map[string]func(vat.Actor){
		"slow ticks": func(self vat.Actor) {
			for range 2 {
				_, _ = self.Every(time.Second, func(context.Context) { time.Sleep(1500 * time.Millisecond) })
			}
		},
		"background loop": func(self vat.Actor) {
			_, _ = self.After(0, func(ctx context.Context) {
				vat.Go(ctx)
				<-ctx.Done()
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			onStage(t, func(tr *troupe) {
				x := tr.mustSpawn(role{name: "x"})
				start(tr.puppet("x").self)
				time.Sleep(5 * time.Second)
				x.Release()
				time.Sleep(5 * time.Second)
				tr.wantLog("-x")
				tr.at("alice").close() // ends the timers if the actor still lives
			})
		})
	}
}

// TestTimerCallsItsActor has a timer that waits for a call to its own actor: first with the turn, and then while the actor stops.
func TestTimerCallsItsActor(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x := tr.mustSpawn(role{name: "x"})
		self, errs := tr.puppet("x").self, make(chan error)
		_, _ = self.After(0, func(ctx context.Context) { errs <- greetErr(ctx, x, "") })
		if err := <-errs; !errors.Is(err, vat.Deadlock) {
			t.Errorf("the call = %v, want a deadlock", err)
		}
		_, _ = self.After(0, func(ctx context.Context) {
			self.Stop(gameOver)
			vat.Go(ctx)
			errs <- greetErr(context.Background(), x, "")
		})
		if err := <-errs; !errors.Is(err, gameOver) {
			t.Errorf("the call after Stop = %v, want %v", err, gameOver)
		}
		tr.wantLog("-x")
	})
}

// TestDoHasBackpressure fills the mailbox with functions. Do waits for an actor that makes progress, gives up on one that
// is stuck, and loses nothing that it has accepted.
func TestDoHasBackpressure(t *testing.T) {
	longtests.Slow(t)
	const limit = 1 << 16
	onStage(t, func(tr *troupe) {
		x := tr.mustSpawn(role{name: "x"})
		self, ran := tr.puppet("x").self, 0
		wait, accepted := tr.begin(x, "hang"), 0
		for range limit + 100 {
			if self.Do(func() { ran++ }) {
				accepted++
			}
		}
		_, _ = wait()
		if tr.wantAnswer(x, "x#1"); accepted != limit || ran != accepted {
			t.Errorf("a stuck actor accepted %d functions and ran %d, want %d", accepted, ran, limit)
		}

		for range 15 {
			tr.begin(x, "second")
		}
		for i := range limit + 1 {
			if !self.Do(func() {}) {
				t.Fatalf("an actor that makes progress refused function %d", i)
			}
		}
	})
}
