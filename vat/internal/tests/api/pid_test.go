package api

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

func TestNoCallStartsAfterStopByPID(t *testing.T) {
	onStage(t, func(tr *troupe) {
		for i := range 50 {
			name := fmt.Sprint("p", i)
			x := tr.mustSpawn(role{name: name})
			tr.vat.ActorSystem().Root.Stop(tr.vat.PID("object/" + name))
			_, err := x.Greet(tr.Context(), "")
			tr.wantText("a call after Stop", err, "has stopped")
		}
	})
}

func TestEveryObjectAnswersInspect(t *testing.T) {
	onStage(t, func(tr *troupe) {
		tr.mustSpawn(role{name: "p", children: []role{{name: "a"}}})
		blocked := tr.begin(tr.ref("p/a"), "second")
		root := tr.vat.ActorSystem().Root
		var ask func(vat.Node, string) int
		ask = func(want vat.Node, id string) (asked int) {
			response, err := root.RequestFuture(tr.vat.PID(id), &vat.Inspect{}, time.Millisecond).Result()
			if got, _ := response.(vat.Node); err != nil || got.String() != want.String() {
				t.Errorf("%s answers %v, %v, want %v", id, response, err, want)
			}
			response, err = root.RequestFuture(tr.vat.PID(id), &actor.Touch{}, time.Millisecond).Result()
			if got, _ := response.(*actor.Touched); err != nil || !got.GetWho().Equal(tr.vat.PID(id)) {
				t.Errorf("%s answers Touch with %v, %v", id, response, err)
			}
			for _, child := range want.Children {
				asked += ask(child, child.ID)
			}
			return asked + 1
		}
		if n := ask(tr.vat.Tree(), "vat"); n != 3 {
			t.Errorf("the tree has %d lines, want 3", n)
		}
		if _, err := root.RequestFuture(tr.vat.PID("object/p"), "unknown", time.Hour).Result(); !errors.Is(err, actor.ErrDeadLetter) {
			t.Errorf("an unknown request = %v, want a dead letter", err)
		}
		_, _ = blocked()
	})
}

// A worker outlives a stop, so its futures complete when the instance has shut down.
func TestStopFutureOfWorker(t *testing.T) {
	for _, stop := range []func(*actor.RootContext, *actor.PID) *actor.Future{(*actor.RootContext).StopFuture, (*actor.RootContext).PoisonFuture} {
		onStage(t, func(tr *troupe) {
			pool, err := vat.SpawnPool[greeting.Greeter](tr.vat, 1, puppetMethods,
				func(_ context.Context, self vat.Actor) (*puppet, error) { return tr.construct(self) }, vat.Named("pool"))
			if err != nil {
				t.Fatal(err)
			}
			tr.endings["pool/1"] = "second"
			start := time.Now()
			if err := stop(tr.vat.ActorSystem().Root, tr.vat.PID("object/pool/1")).Wait(); err != nil || time.Since(start) != time.Second {
				t.Errorf("the future gave %v after %v, want nil after 1s", err, time.Since(start))
			}
			tr.wantAnswer(pool, "pool/1#2")
		})
	}
}

// A PID stands for a name: it leads to dead letters while the name is free, and then to the next actor with it.
func TestPIDOutlivesItsActor(t *testing.T) {
	onStage(t, func(tr *troupe) {
		root, pid := tr.vat.ActorSystem().Root, tr.vat.PID("object/p")
		for range 2 {
			tr.mustSpawn(role{name: "p"})
			if err := errors.Join(root.StopFuture(pid).Wait(), root.StopFuture(pid).Wait()); err != nil {
				t.Error(err)
			}
			tr.wantLog("-p")
			if _, err := root.RequestFuture(pid, &vat.Inspect{}, time.Hour).Result(); !errors.Is(err, actor.ErrDeadLetter) {
				t.Errorf("Inspect of a stopped actor = %v, want a dead letter", err)
			}
		}
	})
}

func TestPlainActorsAreLogged(t *testing.T) {
	inWorld(t, func(w *world) {
		v, log := w.logged("shop")
		root := v.ActorSystem().Root
		pid := root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			if ctx.Message() == "order" {
				ctx.Logger().Debug("too detailed")
				ctx.Logger().With("item", 7).Info("low stock")
				panic("broken ledger")
			}
		}))
		root.Send(pid, "order")
		_ = root.PoisonFuture(pid).Wait()
		root.Send(pid, "too late")
		lines := strings.Split(strings.TrimSpace(log()), "\n")
		if len(lines) != 3 || !strings.Contains(lines[0], `msg="low stock" item=7`) || !strings.Contains(lines[1], `ERROR msg="actor panicked"`) ||
			!strings.Contains(lines[1], "broken ledger") || !strings.Contains(lines[1], "pid_test.go") || !strings.Contains(lines[2], "dead letter") {
			t.Errorf("the log is %q, want the actor's line, its panic with the stack, and the late message", lines)
		}
	})
}
