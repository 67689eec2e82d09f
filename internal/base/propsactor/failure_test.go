package propsactor_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/router"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/vat"
)

func TestRestartKeepsPIDMailboxAndStash(t *testing.T) {
	withRig(t, func(r *rig) {
		isStashed := false
		pid := r.spawn(r.props("a", on{"keep": func(c actor.Context) {
			if isStashed = !isStashed; isStashed {
				c.Stash()
			}
		}}))
		r.send(pid, "keep", "slow", "bug", "queued")
		r.wantEcho(pid)
		r.want("a", "Started keep slow bug Restarting Started keep queued hi")
		r.want("panics", "object/a")
		if n, _ := r.vat.Subtree("object/a", 0); n.Restarts != 1 || n.LastFailure != "a bug" {
			r.Errorf("the tree is\n%v", n)
		}
		if log := r.log.String(); strings.Count(log, `level=ERROR msg="actor panicked"`) != 1 || !strings.Contains(log, "main_test.go") {
			r.Errorf("want one error with the stack, got\n%s", log)
		}
	})
}

func TestOnlyTheGuiltyAskFails(t *testing.T) {
	withRig(t, func(r *rig) {
		pid := r.spawn(r.props("a", nil))
		r.send(pid, "slow")
		future := r.root.RequestFuture(pid, "bug", time.Hour)
		for _, msg := range []string{"before", "bug", "after"} {
			go func() {
				if got, err := r.ask(pid, msg); errors.Is(err, vat.Panicked) != (msg == "bug") || err == nil && got != msg {
					r.Errorf("Ask(%q) = %q, %v", msg, got, err)
				}
			}()
			synctest.Wait()
		}
		if got, err := future.Result(); !errors.Is(err, actor.ErrTimeout) {
			r.Errorf("a future got %v, %v, want no response", got, err)
		}
		r.want("a", "Started slow bug Restarting Started before bug Restarting Started after")
	})
}

func TestAskFailsWhereverThePanicIs(t *testing.T) {
	handlers := on{"later": func(c actor.Context) {
		c.ReenterAfter(c.RequestFuture(c.Self(), "hi", time.Second), func(any, error) { panic("a bug") })
	}}
	for _, path := range []string{"", "child", "child/grandchild", "pool"} {
		run(t, "in actor/"+path, func(r *rig) {
			opts := []actor.PropsOption{panicsOn("poke"), actor.WithFunc(r.receiver("leaf", handlers))}
			child := r.props("child", on{"later": handlers["later"], "Started": spawning("grandchild", r.props("", nil, opts...))}, opts[0])
			to := r.spawn(r.props("a", on{"later": handlers["later"], "Started": func(c actor.Context) {
				spawning("child", child)(c)
				c.Spawn(router.NewRoundRobinGroup(c.Self()))
				_, _ = c.SpawnNamed(router.NewRoundRobinPool(2, opts...), "pool") // Its name stays taken after a restart.
			}}, opts[0]))
			if path != "" {
				to = r.below(path)
			}
			for _, msg := range []string{"bug", "poke", "later"} {
				r.wantPanicked(to, msg)
				r.wantEcho(to)
			}
			if panics := strings.Fields(r.seen("panics")); len(panics) != 3 {
				r.Errorf("the vat has counted %q, want 3 panics", panics)
			}
			if n, _ := r.vat.Subtree("object/a", 0); (n.Restarts == 0) != (path != "") {
				r.Errorf("the tree is\n%v", n)
			}
		})
	}
}

func TestPanicThatMiddlewareRecoversIsNoFailure(t *testing.T) {
	withRig(t, func(r *rig) {
		pid := r.spawn(r.props("a", nil, actor.WithReceiverMiddleware(func(next actor.ReceiverFunc) actor.ReceiverFunc {
			return func(c actor.ReceiverContext, e *actor.MessageEnvelope) {
				defer func() {
					if recover() != nil {
						r.root.Send(e.Sender, "sorry")
					}
				}()
				next(c, e)
			}
		})))
		if got, err := r.ask(pid, "bug"); got != "sorry" {
			r.Errorf("Ask() = %q, %v, want the middleware's response", got, err)
		}
		r.want("a", "Started bug")
		r.want("panics", "")
	})
}

func TestDescendantsKeepTheirStrategies(t *testing.T) {
	for directive, want := range map[actor.Directive]struct{ parent, child string }{
		actor.ResumeDirective:   {"Started", "Started bug"},
		actor.RestartDirective:  {"Started", "Started bug Restarting Started"},
		actor.StopDirective:     {"Started Terminated", "Started bug Stopping Stopped"},
		actor.EscalateDirective: {"Started Restarting Terminated Started", "Started bug Stopping Stopped Started"},
	} {
		run(t, directive.String(), func(r *rig) {
			r.spawn(r.props("a", on{"Started": spawning("child", r.props("child", nil))}, always(directive)))
			r.wantPanicked(r.below("child"), "bug")
			r.want("a", want.parent)
			r.want("child", want.child)
			r.want("panics", "object/a/actor/child")
		})
	}
}

func TestPolicyDecides(t *testing.T) {
	run(t, "Stop", func(r *rig) {
		guardian := actor.WithGuardian(actor.RestartingSupervisorStrategy())
		pid := r.spawn(r.props("a", nil, guardian), actors.Policy{On: actors.Stop})
		r.send(pid, "slow", "bug")
		_, err := r.ask(pid, "queued")
		fixture.WantError(r.T, err, "has stopped")
		r.want("a", "Started slow bug Stopping Stopped")
		r.wantGone("object/a")
	})
	run(t, "Escalate", func(r *rig) {
		r.wantPanicked(r.spawn(r.props("a", nil), actors.Policy{On: actors.Escalate}), "bug")
		r.want("a", "Started bug Stopping Stopped")
		fixture.WantError(r.T, r.vat.Err(), "a bug")
	})
	run(t, "budget and backoff", func(r *rig) {
		pid := r.spawn(r.props("a", nil), actors.Policy{Restarts: 2, Backoff: time.Second})
		r.send(pid, "bug", "bug", "bug", "queued")
		r.want("a", "Started bug Restarting Started bug")
		time.Sleep(2 * time.Second)
		r.want("a", "Started bug Restarting Started bug Restarting Started bug Stopping Stopped")
		r.wantGone("object/a")
	})
}

func TestPanicInLifecycleSpendsTheBudget(t *testing.T) {
	policy := actors.Policy{Restarts: 2}
	run(t, "Started", func(r *rig) {
		pid := r.spawn(r.props("a", on{"Started": crash}), policy)
		_, err := r.ask(pid, "queued")
		fixture.WantError(r.T, err, "has stopped")
		r.want("a", "Started Restarting Started Restarting Started Stopping Stopped")
		r.wantGone("object/a")
	})
	run(t, "Restarting", func(r *rig) {
		r.send(r.spawn(r.props("a", on{"Restarting": crash}), policy), "bug")
		time.Sleep(time.Second)
		r.want("a", "Started bug Restarting Restarting Stopping Stopped")
	})
	run(t, "producer", func(r *rig) {
		var made atomic.Int32
		pid := r.spawn(actor.PropsFromProducer(func() actor.Actor {
			if made.Add(1) == 2 {
				panic("a bug")
			}
			return r.receiver("a", nil)
		}), policy)
		r.wantPanicked(pid, "bug")
		r.wantEcho(pid)
		r.want("a", "Started bug Restarting Restarting Started hi")
	})
}

func TestParentRestartReplacesTheActor(t *testing.T) {
	withRig(t, func(r *rig) {
		pids := make(chan *actor.PID, 2)
		r.parent(actors.Policy{}, func(self vat.Actor) {
			pids <- fixture.Must(vat.SpawnProps(self, r.props("a", nil), vat.Named("a")))
		})
		r.send(<-pids, "slow", "queued")
		fixture.Check(r.T, r.vat.RestartActor(r.Context(), "object/parent"))
		r.wantEcho(<-pids)
		r.want("a", "Started slow queued Stopping Stopped Started hi")
	})
}

// An actor that outlasts its StopTimeout must neither keep its successor from starting, nor take it down later.
func TestParentRestartLeavesBlockedActorBehind(t *testing.T) {
	withRig(t, func(r *rig) {
		pids := make(chan *actor.PID, 2)
		r.parent(actors.Policy{}, func(self vat.Actor) {
			block := on{"block": func(actor.Context) { time.Sleep(time.Minute); panic("a bug") }}
			pids <- fixture.Must(vat.SpawnProps(self, r.props("a", block), vat.Named("a")))
		})
		r.send(<-pids, "block")
		fixture.Check(r.T, r.vat.RestartActor(r.Context(), "object/parent"))
		next := <-pids
		r.wantEcho(next)
		time.Sleep(time.Hour)
		r.wantEcho(next)
		r.want("a", "Started block Started hi Restarting Started Stopping Stopped hi")
		if n, err := r.vat.Subtree("object/parent/a", 0); err != nil || n.Restarts != 0 {
			r.Errorf("the successor is %v, %v", n, err)
		}
	})
}

func TestSiblingsRestartTogether(t *testing.T) {
	withRig(t, func(r *rig) {
		var a, b *actor.PID
		r.parent(actors.Policy{Children: actors.OneForAll, Backoff: 3 * time.Second}, func(self vat.Actor) {
			a = fixture.Must(vat.SpawnProps(self, r.props("a", nil)))
			b = fixture.Must(vat.SpawnProps(self, r.props("b", nil)))
		})
		r.send(b, "slow", "queued")
		synctest.Wait()
		r.send(a, "bug", "bug")
		time.Sleep(2 * time.Second)
		r.want("b", "Started slow Restarting Started") // It stays suspended during its sibling's backoff.
		r.wantEcho(b)
		r.want("b", "Started slow Restarting Started Restarting Started queued hi")
	})
}

func TestSpentBudgetFailsTheParent(t *testing.T) {
	withRig(t, func(r *rig) {
		pids := make(chan *actor.PID, 2)
		r.parent(actors.Policy{}, func(self vat.Actor) {
			pids <- fixture.Must(vat.SpawnProps(self, r.props("a", nil), vat.Supervised(actors.Policy{Restarts: -1})))
		})
		r.send(<-pids, "slow", "bug", "lost")
		r.wantEcho(<-pids)
		r.want("a", "Started slow bug Stopping Stopped Started hi")
	})
}

func TestReceiveTimeoutAfterRestart(t *testing.T) {
	withRig(t, func(r *rig) {
		r.send(r.spawn(r.props("a", on{"Started": func(c actor.Context) { c.SetReceiveTimeout(time.Second) }})), "bug")
		time.Sleep(time.Minute)
		r.want("a", "Started bug Restarting Started ReceiveTimeout")
	})
}
