package propsactor_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/router"
	"github.com/asynkron/protoactor-go/scheduler"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

func TestShutdownFinishesTheMailbox(t *testing.T) {
	withRig(t, func(r *rig) {
		pid := r.spawn(r.props("a", on{"Started": spawning("child", r.props("child", nil))}))
		r.send(pid, "slow", "queued")
		r.send(r.below("child"), "slow", "slow", "slow", "lost")
		fixture.WantError(r.T, r.shutdown(), "for object/a/actor/child")
		r.want("a", "Started slow queued Stopping Terminated Stopped")
		if got := r.seen("child"); strings.Contains(got, "lost") || !strings.HasSuffix(got, "Stopping Stopped") {
			r.Errorf("the child has seen %q, want it stopped at once", got)
		}
		_, err := r.ask(pid, "late")
		fixture.WantError(r.T, err, "has stopped")
		if _, err := r.root.RequestFuture(pid, "late", time.Second).Result(); !errors.Is(err, actor.ErrDeadLetter) {
			r.Errorf("a late request fails with %v, want a dead letter", err)
		}
	})
}

// This is the manual's remedy for the mailboxes of children.
func TestPoisonInStoppingFinishesChildren(t *testing.T) {
	withRig(t, func(r *rig) {
		r.spawn(r.props("a", on{
			"Started":  spawning("child", r.props("child", nil)),
			"Stopping": func(c actor.Context) { fixture.PanicIf(c.PoisonFuture(r.below("child")).Wait()) },
		}))
		r.send(r.below("child"), "slow", "queued")
		r.wantCleanShutdown()
		r.want("child", "Started slow queued Stopping Stopped")
		r.want("panics", "")
	})
}

func TestShutdownReportsBlockedActor(t *testing.T) {
	block := on{"block": func(actor.Context) { time.Sleep(time.Hour) }}
	for _, id := range []string{"object/a/actor", "object/a/actor/child"} {
		run(t, id, func(r *rig) {
			r.spawn(r.props("a", on{"block": block["block"], "Started": spawning("child", r.props("child", block))}))
			r.send(r.vat.PID(id), "block")
			synctest.Wait()
			if err := r.shutdown(); !errors.Is(err, context.DeadlineExceeded) {
				r.Errorf("Shutdown() = %v, want a timeout", err)
			}
		})
	}
	run(t, "a backlog beyond StopTimeout, but within the deadline", func(r *rig) {
		r.send(r.spawn(r.props("a", nil), actors.Policy{StopTimeout: time.Second}), "slow", "slow", "slow")
		start := time.Now()
		r.wantCleanShutdown()
		if took := time.Since(start); took < 3*time.Second {
			r.Errorf("Shutdown returned after %v", took)
		}
	})
}

// urgent overtakes a poison pill in a priority mailbox.
type urgent struct{}

func (urgent) GetPriority() int8 { return 7 }

func TestShutdownEndsEndlessActors(t *testing.T) {
	work := func(actor.Context) { time.Sleep(10 * time.Millisecond) }
	again := func(c actor.Context) { work(c); c.Send(c.Self(), c.Message()) }
	wantEnd := func(r *rig, losses ...string) {
		r.Helper()
		time.Sleep(time.Second)
		r.wantLosses(losses...)
		if got := r.seen("a"); !strings.HasSuffix(got, "Stopping Stopped") {
			r.Errorf("the actor has seen %q", got)
		}
	}
	run(t, "ticks", func(r *rig) {
		pid := r.spawn(r.props("a", on{"tick": work}))
		defer betweenTicks(scheduler.NewTimerScheduler(r.root).SendRepeatedly(0, 3*time.Millisecond, pid, "tick"))()
		wantEnd(r)
	})
	run(t, "messages to itself", func(r *rig) {
		r.send(r.spawn(r.props("a", on{"again": again})), "again")
		wantEnd(r, "(1 for object/a)")
	})
	run(t, "urgent messages to itself", func(r *rig) {
		pid := r.spawn(r.props("a", on{"other": again}, actor.WithMailbox(actor.UnboundedPriority())))
		defer r.root.Stop(pid)
		r.root.Send(pid, urgent{})
		wantEnd(r, "(1 for object/a)")
	})
}

func TestPanicWhileFinishingTheMailbox(t *testing.T) {
	for name, c := range map[string]struct {
		policy actors.Policy
		want   string
		losses []string
	}{
		"restart": {actors.Policy{Backoff: time.Hour}, "Restarting Started bug Restarting Started queued ", nil},
		"budget":  {actors.Policy{Restarts: 1}, "Restarting Started bug ", []string{"could not restart (1 for object/a)"}},
		"stop":    {actors.Policy{On: actors.Stop}, "", []string{"could not restart (2 for object/a)"}},
	} {
		run(t, name, func(r *rig) {
			r.send(r.spawn(r.props("a", nil), c.policy), "slow", "bug", "bug", "queued")
			r.wantLosses(c.losses...)
			r.want("a", "Started slow bug "+c.want+"Stopping Stopped")
		})
	}
}

func TestStashIsRetriedWhileFinishingTheMailbox(t *testing.T) {
	withRig(t, func(r *rig) {
		attempts := 0
		r.send(r.spawn(r.props("a", on{"retry": func(c actor.Context) {
			if attempts++; attempts < 3 {
				c.Stash()
				crash(c)
			}
		}})), "slow", "retry", "queued")
		r.wantCleanShutdown()
		r.want("a", "Started slow retry Restarting Started retry Restarting Started retry queued Stopping Stopped")
	})
}

func TestStopDuringBackoff(t *testing.T) {
	const before = "Started bug Restarting Started bug "
	policy := actors.Policy{Restarts: 2, Backoff: time.Hour}
	inBackoff := func(r *rig, handlers on) *actor.PID {
		defer synctest.Wait()
		pid := r.spawn(r.props("a", handlers), policy)
		r.send(pid, "bug", "bug")
		return pid
	}
	run(t, "empty mailbox", func(r *rig) {
		inBackoff(r, nil)
		r.wantCleanShutdown()
		r.want("a", before+"Stopping Stopped")
	})
	run(t, "messages", func(r *rig) {
		r.send(inBackoff(r, nil), "slow", "queued")
		r.wantCleanShutdown()
		r.want("a", before+"Restarting Started slow queued Stopping Stopped")
	})
	run(t, "a stash", func(r *rig) {
		var once sync.Once
		r.send(r.spawn(r.props("a", on{"retry": func(c actor.Context) { once.Do(func() { c.Stash(); crash(c) }) }}), policy), "bug", "retry")
		synctest.Wait()
		r.wantCleanShutdown()
		r.want("a", "Started bug Restarting Started retry Restarting Started retry Stopping Stopped")
	})
	run(t, "slow Stopping", func(r *rig) {
		inBackoff(r, on{"Stopping": func(actor.Context) { time.Sleep(time.Minute) }})
		if err := r.shutdown(); !errors.Is(err, context.DeadlineExceeded) {
			r.Errorf("Shutdown() = %v, want a timeout", err)
		}
	})
	run(t, "through the PID", func(r *rig) {
		fixture.Check(r.T, r.root.StopFuture(inBackoff(r, nil)).Wait())
		r.wantGone("object/a")
		time.Sleep(2 * time.Hour)
		r.want("a", before+"Stopping Stopped")
	})
	run(t, "never starts", func(r *rig) {
		r.send(r.spawn(r.props("a", on{"Started": crash}), actors.Policy{Restarts: 1000, Backoff: time.Hour}), "lost")
		r.wantLosses("could not restart (1 for object/a)")
		r.want("a", "Started Restarting Started Restarting Started Stopping Stopped")
	})
}

func TestActorStopsItself(t *testing.T) {
	stop := func(c actor.Context) { c.Stop(c.Self()) }
	run(t, "in Started", func(r *rig) {
		r.spawn(r.props("a", on{"Started": stop}))
		r.want("a", "Started Stopping Stopped")
		r.wantGone("object/a")
		r.wantCleanShutdown()
	})
	run(t, "and then panics", func(r *rig) {
		r.wantPanicked(r.spawn(r.props("a", on{"quit": func(c actor.Context) { stop(c); crash(c) }})), "quit")
		r.want("a", "Started quit Stopping Stopped")
		r.wantGone("object/a")
	})
	run(t, "and frees its name", func(r *rig) {
		for range 20 {
			pid := fixture.Must(vat.SpawnProps(r.vat, r.props("a", nil), vat.Named("a")))
			r.wantEcho(pid)
			fixture.Check(r.T, r.root.PoisonFuture(pid).Wait())
		}
	})
	run(t, "with a restart pending", func(r *rig) {
		late := actor.WithSupervisor(actor.NewExponentialBackoffStrategy(time.Minute, 100*time.Millisecond))
		child := r.props("child", on{"Started": spawning("leaf", r.props("leaf", nil))})
		r.spawn(r.props("a", on{"Started": spawning("child", child)}, late))
		r.send(r.below("child/leaf"), "slow")
		r.wantPanicked(r.below("child"), "bug")
		r.wantCleanShutdown() // The strategy's Restart arrives while the child waits for the leaf.
		r.want("child", "Started bug Stopping Terminated Stopped")
	})
}

// Left to itself, protoactor restarts an actor that panics while it stops, or never finishes the stop.
func TestPanicWhileStopping(t *testing.T) {
	for _, event := range []string{"Stopping", "Terminated", "Stopped"} {
		run(t, event, func(r *rig) {
			child := r.props("child", on{event: crash, "Started": spawning("leaf", r.props("leaf", nil))})
			pid := r.spawn(r.props("a", on{event: crash, "Started": spawning("child", child)}))
			fixture.Check(r.T, r.root.PoisonFuture(pid).Wait())
			r.want("a", "Started Stopping Terminated Stopped")
			r.want("child", "Started Stopping Terminated Stopped")
			if log := r.log.String(); strings.Count(log, "actor panicked while stopping") != 2 {
				r.Errorf("the log is\n%s", log)
			}
			r.wantGone("object/a")
		})
	}
	run(t, "middleware in Stopping", func(r *rig) {
		child := r.props("child", nil, panicsOn("Stopping"))
		pid := r.spawn(r.props("a", on{"Started": spawning("child", child)}, panicsOn("Stopping")))
		fixture.Check(r.T, r.root.PoisonFuture(pid).Wait())
		r.want("a", "Started Terminated Stopped")
		r.want("child", "Started Stopped")
	})
	run(t, "middleware throughout", func(r *rig) {
		broken := panicsOn("Stopping", "Terminated", "Stopped")
		r.spawn(r.props("a", on{"Started": spawning("child", r.props("child", nil, broken))}, broken))
		r.wantLosses("Shutdown methods have panicked, such as that of object/a")
	})
	run(t, "with the vat", func(r *rig) {
		r.spawn(r.props("a", on{"Stopping": crash}))
		r.wantLosses("1 Shutdown methods have panicked, such as that of object/a")
	})
}

// A pool panics in the sender once its routees have stopped.
func TestPoolServesAfterShutdown(t *testing.T) {
	withRig(t, func(r *rig) {
		r.spawn(r.props("a", on{"Started": spawning("pool", router.NewRoundRobinPool(2, actor.WithFunc(r.receiver("routee", nil))))}))
		r.wantCleanShutdown()
		r.wantEcho(r.below("pool"))
		r.want("routee", "Started Started hi")
	})
}

func TestCallsFollowTheTableForShutdown(t *testing.T) {
	add := func(n *int, _ context.Context) (int, error) { *n++; return *n, nil }
	counter := func(parent vat.Parent) vat.Private[*int] {
		return fixture.Must(vat.SpawnPrivate(parent, func(context.Context, vat.Actor) (*int, error) { return new(int), nil }))
	}
	for _, event := range []string{"queued", "Stopping", "Stopped"} {
		calling := func(r *rig, p vat.Private[*int]) *actor.Props {
			return r.props("a", on{event: func(actor.Context) {
				time.Sleep(time.Millisecond)
				if _, err := vat.Ask(context.Background(), p, add); err == nil {
					r.note("calls", "served")
				}
			}})
		}
		run(t, "older sibling in "+event, func(r *rig) {
			r.parent(actors.Policy{}, func(self vat.Actor) {
				r.send(fixture.Must(vat.SpawnProps(self, calling(r, counter(self)))), "slow", "queued")
			})
			r.wantCleanShutdown()
			r.want("calls", "served")
		})
		run(t, "top-level actor in "+event, func(r *rig) {
			r.send(r.spawn(calling(r, counter(r.vat))), "slow", "queued")
			synctest.Wait()
			fixture.WantError(r.T, r.shutdown(), "were refused")
			r.want("calls", "")
		})
	}
}

func TestRefusedCallOfContinuationIsReported(t *testing.T) {
	withRig(t, func(r *rig) {
		other := fixture.Must(vat.SpawnPrivate(r.vat, func(context.Context, vat.Actor) (*int, error) { return new(int), nil }))
		r.send(r.spawn(r.props("a", on{"job": func(c actor.Context) {
			c.ReenterAfter(actor.NewFuture(c.ActorSystem(), time.Second/2), func(any, error) {
				_, _ = vat.Ask(context.Background(), other, func(*int, context.Context) (int, error) { return 0, nil })
			})
		}})), "job", "slow")
		r.wantLosses("were refused")
	})
}

// The node's work is done before the actor is poisoned. Its calls are served meanwhile, but must not keep the stop going.
func TestBacklogCallsAnotherNode(t *testing.T) {
	for name, isEndless := range map[string]bool{"finite": false, "endless": true} {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				carol, bob := sim.Start("carol"), sim.Start("bob")
				fixture.Check(t, vatwork.Publish(t.Context(), bob, "greeter", greeting.GreeterFunc(func(context.Context, string) (string, error) {
					time.Sleep(10 * time.Millisecond)
					return "", nil
				})))
				greeter := vatwork.Find[greeting.Greeter](carol, "greeter")
				fixture.Must(greeter.Greet(t.Context(), ""))
				var served atomic.Int32
				pid := fixture.Must(vat.SpawnProps(carol.Vat(), actor.PropsFromFunc(func(c actor.Context) {
					if name, ok := c.Message().(string); ok {
						if _, err := greeter.Greet(context.Background(), name); err != nil {
							time.Sleep(time.Millisecond) // Otherwise refused calls would keep virtual time from advancing.
						} else if name == "queued" {
							served.Add(1)
						}
						if isEndless {
							c.Send(c.Self(), "later")
						}
					}
				})))
				for range 20 {
					carol.Vat().ActorSystem().Root.Send(pid, "queued")
				}
				synctest.Wait()
				start := time.Now()
				if err := carol.Vat().Shutdown(t.Context()); (err != nil) != isEndless || served.Load() < 20 || time.Since(start) > 2*time.Second {
					t.Errorf("Shutdown() = %v after %v, with %d of 20 calls served", err, time.Since(start), served.Load())
				}
			})
		})
	}
}

func TestNodeStops(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		var flushes atomic.Int32
		greeter := greeting.NewGreeter(greeting.GreeterFunc(func(context.Context, string) (string, error) {
			flushes.Add(1)
			return "", nil
		}))
		defer greeter.Release()
		props := actor.PropsFromFunc(func(c actor.Context) {
			if _, ok := c.Message().(*actor.Stopping); ok {
				_, _ = greeter.Greet(context.Background(), "")
			}
		})
		killed, closed := sim.Start("killed"), sim.Start("closed")
		fixture.Must(vat.SpawnProps(killed.Vat(), props))
		fixture.Must(vat.SpawnProps(closed.Vat(), props))
		sim.Kill(killed)
		time.Sleep(time.Second)
		if n := flushes.Load(); n != 0 {
			t.Errorf("the actor of a killed node has flushed %d times", n)
		}
		fixture.Check(t, closed.Close())
		if n := flushes.Load(); n != 1 {
			t.Errorf("the actor of a closed node has flushed %d times, want once", n)
		}
	})
}

// Top-level actors are poisoned together, so one's backlog can't reach another. That must not happen silently.
func TestDroppedMessagesAreLogged(t *testing.T) {
	const late, failed = "dropped, because it has been poisoned", "its mailbox is dropped"
	wantLogged := func(r *rig, text string, want int) {
		r.Helper()
		if got := strings.Count(r.log.String(), text); got != want {
			r.Errorf("%q was logged %d times, want %d:\n%s", text, got, want, &r.log)
		}
	}
	run(t, "pipeline", func(r *rig) {
		next := fixture.Must(vat.SpawnProps(r.vat, r.props("b", nil), vat.Named("b")))
		r.send(r.spawn(r.props("a", on{"pass": func(c actor.Context) { c.Forward(next) }})), "slow", "pass", "pass")
		r.wantLosses("(2 for object/b)")
		wantLogged(r, late, 1)
	})
	run(t, "no restart", func(r *rig) {
		r.send(r.spawn(r.props("a", nil), actors.Policy{On: actors.Stop}), "slow", "bug", "one", "two")
		r.wantLosses("(2 for object/a)")
		wantLogged(r, failed+`" object=object/a messages=2`, 1)
	})
	run(t, "a child, when an operator stops its parent", func(r *rig) {
		r.spawnWithChild(nil)
		r.send(r.below("child"), "slow", "one", "two")
		synctest.Wait()
		fixture.Check(r.T, r.vat.StopActor(r.Context(), "object/a"))
		wantLogged(r, `their mailboxes are dropped" object=object/a messages=2`, 1)
		r.wantCleanShutdown()
	})
	run(t, "nothing dropped", func(r *rig) {
		pid := r.spawn(r.props("a", nil))
		r.send(pid, "slow", "one")
		r.wantCleanShutdown()
		r.root.Poison(pid)
		wantLogged(r, "dropped", 0)
	})
	run(t, "stopped by the program", func(r *rig) {
		pid := r.spawn(r.props("a", nil))
		r.root.Poison(pid)
		synctest.Wait()
		r.send(pid, "one")
		wantLogged(r, "dropped", 0)
	})
}
