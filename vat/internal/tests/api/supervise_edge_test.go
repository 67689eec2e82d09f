package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

func (tr *troupe) object(path string) vat.Object {
	synctest.Wait()
	for o := range tr.vat.Objects() {
		if o.Name == "object/"+path {
			return o
		}
	}
	return vat.Object{}
}

// TestStopEndsRestartLoop stops a child whose constructor keeps failing, or its parent. Until then, the parent serves, and
// lists the child as restarting. No pending restart brings the child back.
func TestStopEndsRestartLoop(t *testing.T) {
	for _, tt := range []struct {
		strategy  actors.Strategy
		stop, log string
	}{
		{actors.OneForOne, "p/b", ""},
		{actors.RestForOne, "p/b", "+p/c"},
		{actors.OneForAll, "p/b", "+p/a +p/c"},
		{actors.RestForOne, "p", "-p/a -p"},
	} {
		onStage(t, func(tr *troupe) {
			p := tr.mustSpawn(family(actors.Policy{Children: tt.strategy, Backoff: time.Second}, actors.Policy{}))
			tr.refusals["p/b"] = 100
			_, _ = tr.tell("p/b", "panic")
			queued := tr.begin(tr.ref("p/b"), "")
			time.Sleep(2 * time.Second)
			tr.takeLog()
			if tr.wantAnswer(p, "p#1"); tr.object("p/b").State != "restarting" {
				t.Errorf("the child is %q, want restarting", tr.object("p/b").State)
			}
			_ = vat.Stop(tr.Context(), tr.vat, tr.ref(tt.stop), gameOver)
			if _, err := queued(); !errors.Is(err, gameOver) {
				t.Errorf("the queued call = %v, want %v", err, gameOver)
			}
			time.Sleep(time.Hour)
			tr.wantLog(tt.log)
		})
	}
}

// TestRestartWithFailingConstructor retries within the budget. Beyond it, Restart returns the constructor's error.
func TestRestartWithFailingConstructor(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x := tr.mustSpawn(role{name: "x", policy: actors.Policy{Restarts: 2}})
		tr.refusals["x"] = 2
		if err := vat.Restart(tr.Context(), tr.vat, x); err != nil {
			t.Errorf("Restart() = %v", err)
		}
		tr.wantLog("-x !x !x +x")
		tr.refusals["x"] = 1
		tr.wantText("Restart()", vat.Restart(tr.Context(), tr.vat, x), errRefused.Error())
	})
}

// TestChildrenEndWhileParentStops has children that fail and stop by themselves while a newer one shuts down. None restarts.
func TestChildrenEndWhileParentStops(t *testing.T) {
	onStage(t, func(tr *troupe) {
		p := tr.mustSpawn(family(actors.Policy{}, actors.Policy{}))
		tr.endings["p/c"] = "second"
		go vat.Stop(tr.Context(), tr.vat, p, nil)
		tr.wantLog("-p/c")
		_, _ = tr.tell("p/a", "panic")
		tr.wantLog("-p/a")
		_, _ = tr.tell("p/b", "stop")
		time.Sleep(time.Minute)
		tr.wantLog("-p/b -p")
	})
}

// TestParentEndsWithChild makes a child significant by a monitor, which gets its turn although the mailbox is full. The
// child's last message arrives first.
func TestParentEndsWithChild(t *testing.T) {
	onStage(t, func(tr *troupe) {
		p := tr.mustSpawn(family(actors.Policy{}, actors.Policy{}), vat.Admitting(actors.Admission{Calls: 1}))
		self := tr.puppet("p").self
		_, _ = vat.Monitor(self, tr.ref("p/b"), func(_ context.Context, reason error) { self.Stop(reason) })
		defer tr.begin(p, "second")()
		tr.puppet("p/b").self.Do(func() { send(tr, p, 7) })
		_, _ = tr.tell("p/b", "stop")
		if err := <-vat.Watch(tr.Context(), tr.vat, p); !errors.Is(err, gameOver) {
			t.Errorf("Watch() = %v, want %v", err, gameOver)
		}
		tr.wantLog("-p/b -p/c -p/a -p")
		tr.puppet("p").wantPrices(7)
	})
}

// TestStopFromWithin calls Stop and Restart in the actor itself, and in its child. Neither waits for a timeout.
func TestStopFromWithin(t *testing.T) {
	for _, caller := range []string{"p", "p/a"} {
		onStage(t, func(tr *troupe) {
			p := tr.mustSpawn(role{name: "p", children: []role{{name: "a"}}})
			_, _ = tr.puppet(caller).self.After(0, func(ctx context.Context) { _ = vat.Restart(ctx, tr.vat, p) })
			tr.wantLog("-p/a -p +p +p/a")
			_, _ = tr.puppet(caller).self.After(0, func(ctx context.Context) { _ = vat.Stop(ctx, tr.vat, p, nil) })
			tr.wantLog("-p/a -p")
		})
	}
}

// A farewell is a Greeter with a Shutdown.
type farewell struct {
	script
	shutdown func()
}

func (f farewell) Shutdown() { f.shutdown() }

// TestShutdownCallsRelatives lets a child's Shutdown call an older sibling, which still serves, and its restarting parent.
// That call runs on the parent's next instance, after StopTimeout.
func TestShutdownCallsRelatives(t *testing.T) {
	onStage(t, func(tr *troupe) {
		p := tr.mustSpawn(role{name: "p", children: []role{{name: "a"}}})
		x, _ := vat.SpawnActor[greeting.Greeter](tr.puppet("p").self, greeting.GreeterMethods,
			func(context.Context, vat.Actor) (greeting.GreeterServer, error) {
				return farewell{shutdown: func() {
					tr.wantAnswer(tr.ref("p/a"), "p/a#1")
					tr.wantAnswer(p, "p#2")
					tr.note("done")
				}}, nil
			})
		defer x.Release()
		_, _ = p.Greet(tr.Context(), "panic")
		time.Sleep(time.Minute)
		tr.wantLog("-p/a -p +p +p/a done")
	})
}

// TestManyChildren restarts all of them in order, with an early one whose constructor fails once, and stops them.
func TestManyChildren(t *testing.T) {
	onStage(t, func(tr *troupe) {
		r := role{name: "p", policy: actors.Policy{Children: actors.OneForAll}}
		var starts, stops []string
		for i := range longtests.Pick(300, 100_000) {
			r.children = append(r.children, role{name: fmt.Sprint(i)})
			starts, stops = append(starts, fmt.Sprint("+p/", i)), append(stops, fmt.Sprint("-p/", i))
		}
		slices.Reverse(stops)
		p := tr.mustSpawn(r)
		tr.refusals["p/1"] = 1
		_, _ = tr.tell("p/7", "panic")
		time.Sleep(time.Second)
		_ = vat.Stop(tr.Context(), tr.vat, p, nil)
		want := slices.Concat(stops, []string{"+p/0 !p/1 -p/0"}, starts, stops, []string{"-p"})
		if got := tr.takeLog(); got != strings.Join(want, " ") {
			t.Errorf("the children did not stop and start in order: %.200s", got)
		}
	})
}

// TestZeroActor uses a handle that no constructor has got.
func TestZeroActor(t *testing.T) {
	var self vat.Actor
	_, after := self.After(0, func(context.Context) {})
	_, every := self.Every(time.Second, func(context.Context) {})
	_, monitor := vat.Monitor(self, greeting.Greeter{}, func(context.Context, error) {})
	for _, err := range []error{after, every, monitor, context.Cause(self.Context())} {
		if err == nil || !strings.Contains(err.Error(), "the Actor is zero") {
			t.Errorf("got %v, want an error about the zero Actor", err)
		}
	}
	if self.Stop(nil); self.Do(func() {}) || self.Name() != "" || self.Vat() != nil {
		t.Error("the zero Actor acts like a live one")
	}
}

// TestTimerCancelsItself does so in its first tick. A monitor of null runs at once.
func TestTimerCancelsItself(t *testing.T) {
	onStage(t, func(tr *troupe) {
		tr.mustSpawn(role{name: "x"})
		self, cancel := tr.puppet("x").self, func() {}
		self.Do(func() {
			cancel, _ = self.Every(time.Second, func(context.Context) { cancel(); tr.note("tick") })
			_, _ = vat.Monitor(self, greeting.Greeter{}, func(context.Context, error) { tr.note("null") })
		})
		time.Sleep(time.Minute)
		tr.wantLog("null tick")
	})
}

// TestMailboxCountsMessages shows each one-way message in Objects, although they travel in batches.
func TestMailboxCountsMessages(t *testing.T) {
	for _, sender := range []string{"alice", "bob"} {
		onStage(t, func(tr *troupe) {
			x := tr.from(sender, tr.mustSpawn(role{name: "x"}))
			warmUp(tr, x)
			send(tr, x, slices.Repeat([]uint32{slowPrice}, 100)...)
			time.Sleep(10500 * time.Millisecond)
			if n := tr.object("x").Calls.Used; n != 90 {
				t.Errorf("%d messages of %s run or wait, want 90", n, sender)
			}
		})
	}
}

// TestBlockedWithinBatch reports a message that keeps the rest of its batch waiting, but not the last one.
func TestBlockedWithinBatch(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x, _ := vat.Spawn[ticker.Subscriber](tr.vat, ticker.SubscriberMethods, func() ticker.SubscriberServer { return sleeper{} }, vat.Named("x"))
		_ = x.Update(vat.OneWay(tr.Context()), 1)
		synctest.Wait()
		for range 2 {
			_ = x.Update(vat.OneWay(tr.Context()), 10)
		}
		time.Sleep(5 * time.Second)
		if o := tr.object("x"); o.Blocked == 0 {
			t.Errorf("while a message waits, the object is %+v", o)
		}
		time.Sleep(10 * time.Second)
		if o := tr.object("x"); o.Blocked > 0 {
			t.Errorf("while the last message runs, the object is %+v", o)
		}
	})
}

// A sleeper sleeps for as many seconds as the price says.
type sleeper struct{}

func (sleeper) Update(_ context.Context, price uint32) error {
	time.Sleep(time.Duration(price) * time.Second)
	return nil
}

// TestShutdownDrainsSlowMailbox runs all messages of an actor that makes progress, beside one that is stuck. The error counts
// what the deadline has cut off, and the actors still shut down in time.
func TestShutdownDrainsSlowMailbox(t *testing.T) {
	for limit, left := range map[time.Duration]string{time.Minute: "1 calls and 0 one-way", 15 * time.Second: "1 calls and 8 one-way"} {
		onStage(t, func(tr *troupe) {
			x := tr.mustSpawn(role{name: "x"})
			tr.begin(tr.mustSpawn(role{name: "stuck"}), "wait")
			send(tr, x, append(slices.Repeat([]uint32{slowPrice}, 20), 7)...)
			ctx, cancel := context.WithTimeout(tr.Context(), limit)
			defer cancel()
			tr.at("alice").closed = true
			if err := tr.vat.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), left) || ctx.Err() != nil {
				t.Errorf("Shutdown() within %v = %v, want an early error with %q", limit, err, left)
			}
			if limit == time.Minute {
				tr.puppet("x").wantPrices(7)
			}
		})
	}
}

// TestCloseEndsLocalCalls closes a vat while local calls and messages run and wait, and while a sender waits for room.
func TestCloseEndsLocalCalls(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x := tr.mustSpawn(role{name: "x"}, vat.Admitting(actors.Admission{Calls: 3}))
		running, queued := tr.begin(x, "wait"), tr.begin(x, "")
		send(tr, x, 1, 2, 3)
		sender := make(chan error)
		go func() { sender <- ticker.Subscriber(x).Update(vat.OneWay(tr.Context()), 4) }()
		synctest.Wait()
		tr.at("alice").close()
		for _, wait := range []func() (string, error){running, queued} {
			if _, err := wait(); !errors.Is(err, vat.ErrClosed) {
				t.Errorf("a call in flight = %v, want %v", err, vat.ErrClosed)
			}
		}
		want := uint64(3)
		if <-sender == nil {
			want++
		}
		if tr.wantLog("canceled -x"); tr.vat.DeadLetters() != want {
			t.Errorf("%d dead letters, want %d", tr.vat.DeadLetters(), want)
		}
	})
}
