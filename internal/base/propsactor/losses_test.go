package propsactor_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/router"
	"github.com/asynkron/protoactor-go/scheduler"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/vat"
)

func sleep(actor.Context) { time.Sleep(time.Second) }

// slowly returns a handler that takes a second, and then sends messages.
func slowly(to *actor.PID, messages ...any) func(actor.Context) {
	return func(c actor.Context) {
		sleep(c)
		for _, msg := range messages {
			c.Send(to, msg)
		}
	}
}

// spawnB spawns object/b.
func (r *rig) spawnB(handlers on) *actor.PID {
	defer synctest.Wait()
	return fixture.Must(vat.SpawnProps(r.vat, r.props("b", handlers), vat.Named("b")))
}

// tick makes a scheduler send "tick" ten times a second, until the test ends.
func (r *rig) tick(to *actor.PID) (cancel func()) {
	return betweenTicks(scheduler.NewTimerScheduler(r.root).SendRepeatedly(0, 100*time.Millisecond, to, "tick"))
}

// betweenTicks delays cancel until no tick is running, because protoactor-go's scheduler has a data race between the two.
func betweenTicks(cancel scheduler.CancelFunc) func() {
	return func() {
		synctest.Wait()
		cancel()
	}
}

func (r *rig) pool(size int, handlers on) *actor.Props {
	return router.NewRoundRobinPool(size, actor.WithFunc(r.receiver("routee", handlers)))
}

// filter is middleware that keeps "spam" from the actor.
var filter = actor.WithReceiverMiddleware(func(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(c actor.ReceiverContext, e *actor.MessageEnvelope) {
		if e.Message != "spam" {
			next(c, e)
		}
	}
})

// slowTicks is mailbox middleware that holds up each tick on its way into the mailbox.
type slowTicks struct{ mailboxStats }

func (slowTicks) MessagePosted(msg any) {
	if msg == "tick" {
		time.Sleep(time.Minute)
	}
}

// A shutdowner is an actor's state with a Shutdown method.
type shutdowner func()

func (f shutdowner) Shutdown() { f() }

func TestStopReportsLateMessages(t *testing.T) {
	const two = "2 messages to protoactor-go actors were dropped, because their receivers had been poisoned (2 for object/b)"
	run(t, "from a message that began before the stop", func(r *rig) {
		r.send(r.spawn(r.props("a", on{"job": slowly(r.spawnB(nil), "one", "two")})), "job")
		synctest.Wait()
		r.wantLosses(two, "PoisonFuture in BeforeStop")
	})
	run(t, "to a new PID with the ID", func(r *rig) {
		b := r.vat.ActorSystem().NewLocalPID(r.spawnB(nil).Id)
		r.spawn(r.props("a", on{"Stopping": slowly(b, "one", "two")}))
		r.wantLosses(two)
	})
	run(t, "to an actor in Stopping", func(r *rig) {
		b := r.spawnB(on{"Stopping": func(actor.Context) { time.Sleep(2 * time.Second) }})
		r.spawn(r.props("a", on{"Stopping": slowly(b, "one", "two")}))
		r.wantLosses(two)
	})
	run(t, "requests, but not their DeadLetterResponse", func(r *rig) {
		b := r.spawnB(nil)
		r.spawn(r.props("a", on{"Stopping": func(c actor.Context) { sleep(c); c.Request(b, "one"); c.Request(b, "two") }}))
		r.wantLosses(two)
	})
	run(t, "from a continuation", func(r *rig) {
		b := r.spawnB(nil)
		r.send(r.spawn(r.props("a", on{"job": func(c actor.Context) {
			c.ReenterAfter(actor.NewFuture(c.ActorSystem(), time.Second/2), func(any, error) { r.send(b, "one", "two") })
		}})), "job", "slow")
		r.wantLosses(two)
	})
	run(t, "from a goroutine and a delayed job", func(r *rig) {
		b := r.spawnB(nil)
		r.send(b, "slow")
		scheduler.NewTimerScheduler(r.root).SendOnce(time.Second/2, b, "one")
		time.AfterFunc(time.Second/2, func() { r.send(b, "two") })
		r.wantLosses(two)
	})
	run(t, "from a Shutdown method", func(r *rig) {
		b := r.spawnB(nil)
		fixture.Must(vat.SpawnPrivate(r.vat, func(context.Context, vat.Actor) (shutdowner, error) {
			return func() { time.Sleep(time.Second); r.send(b, "one", "two") }, nil
		}))
		r.wantLosses(two)
	})
}

func TestStopReportsMailboxesOfChildren(t *testing.T) {
	const two = "stopped with their parents (2 for object/a/actor/child)"
	run(t, "jobs", func(r *rig) {
		r.spawnWithChild(nil)
		r.send(r.below("child"), "done", "slow", "one", "two")
		synctest.Wait()
		r.wantLosses(two, "in the parent's Stopping")
	})
	run(t, "jobs between ticks and filtered messages", func(r *rig) {
		r.spawnWithChild(on{"long": func(actor.Context) { time.Sleep(30 * time.Second) }}, filter)
		defer r.tick(r.below("child"))()
		r.send(r.below("child"), "spam", "done")
		time.Sleep(20*time.Second + time.Millisecond)
		r.send(r.below("child"), "long", "one")
		time.Sleep(25 * time.Second)
		r.send(r.below("child"), "two")
		r.wantLosses(two)
	})
	run(t, "a job before a tick that is being posted", func(r *rig) {
		r.spawnWithChild(nil, actor.WithMailbox(actor.Unbounded(slowTicks{})))
		r.send(r.below("child"), "slow", "one", "two")
		synctest.Wait()
		defer r.tick(r.below("child"))()
		r.wantLosses(two)
	})
	run(t, "delayed jobs", func(r *rig) {
		r.spawnWithChild(nil)
		r.send(r.below("child"), "slow")
		timers := scheduler.NewTimerScheduler(r.root)
		timers.SendOnce(time.Millisecond, r.below("child"), "one")
		timers.RequestOnce(time.Millisecond, r.below("child"), "two")
		time.Sleep(time.Second / 2)
		r.wantLosses(two)
	})
	run(t, "a batch", func(r *rig) {
		r.spawnWithChild(nil)
		r.root.Send(r.below("child"), batch{"done", optional{}, "slow", "one"})
		synctest.Wait()
		r.wantLosses(two)
	})
	run(t, "a batch that a tick has flushed", func(r *rig) {
		cancel := make(chan func(), 1)
		r.spawn(r.props("a", on{"Started": func(c actor.Context) {
			child := fixture.Must(c.SpawnNamed(r.props("child", nil), "child"))
			cancel <- r.tick(c.Spawn(r.props("sibling", on{"tick": slowly(child, "one", []int{2})})))
		}}))
		defer (<-cancel)()
		r.wantLosses(two)
	})
	run(t, "a sibling's result", func(r *rig) {
		r.spawn(r.props("a", on{"Started": func(c actor.Context) {
			child := fixture.Must(c.SpawnNamed(r.props("child", nil), "child"))
			c.Send(c.Spawn(r.props("sibling", on{"job": slowly(child, "one", "two")})), "job")
		}}))
		r.wantLosses(two)
	})
	run(t, "a pool that goes on", func(r *rig) {
		r.spawn(r.props("a", on{"Started": spawning("pool", r.pool(7, nil))}))
		for range 14 {
			r.send(r.below("pool"), "slow")
		}
		synctest.Wait()
		r.wantLosses("14 messages to protoactor-go actors were unfinished", "(2 for object/a/actor/pool/router/$", "the rest for 2 more)")
	})
}

type batch []any

func (b batch) GetMessages() []any { return b }

// A chore has a low priority, so ticks and the poison pill overtake it.
type chore struct{}

func (chore) GetPriority() int8 { return 1 }

func TestStopCountsPriorityMailboxes(t *testing.T) {
	for name, kind := range map[string]actor.MailboxProducer{"ring": actor.UnboundedPriority(), "list": actor.UnboundedPriorityMpsc()} {
		run(t, name, func(r *rig) {
			pid := r.spawn(r.props("a", nil, actor.WithMailbox(kind)))
			r.send(pid, "slow")
			r.root.Send(pid, chore{})
			defer r.tick(pid)()
			time.Sleep(time.Second / 2)
			r.wantLosses("(1 for object/a)")
		})
	}
}

// reenterAfter returns a handler that finishes in a continuation, when a future has timed out.
func reenterAfter(d time.Duration) func(actor.Context) {
	return func(c actor.Context) { c.ReenterAfter(actor.NewFuture(c.ActorSystem(), d), func(any, error) {}) }
}

func TestStopReportsStashesAndContinuations(t *testing.T) {
	decorator := actor.WithContextDecorator(func(next actor.ContextDecoratorFunc) actor.ContextDecoratorFunc {
		return func(c actor.Context) actor.Context { return next(decorated{c}) }
	})
	for problem, keep := range map[string]func(actor.Context){"in a stash": actor.Context.Stash, "had not run": reenterAfter(time.Minute)} {
		handlers := on{"job": keep}
		for name, spawn := range map[string]func(r *rig) *actor.PID{
			"object/a": func(r *rig) *actor.PID { return r.spawn(r.props("a", handlers)) },
			"object/a/actor/child": func(r *rig) *actor.PID {
				r.spawnWithChild(handlers, decorator, filter)
				return r.below("child")
			},
			"object/a/actor/pool": func(r *rig) *actor.PID {
				r.spawn(r.props("a", on{"Started": spawning("pool", r.pool(1, handlers))}))
				return r.below("pool")
			},
		} {
			run(t, problem+" at "+name, func(r *rig) {
				r.send(spawn(r), "job", "other", "job")
				synctest.Wait()
				r.wantLosses(problem + " (2 for " + name)
			})
		}
	}
	run(t, "jobs behind a replayed stash", func(r *rig) {
		var once sync.Once
		r.spawnWithChild(on{"keep": func(c actor.Context) { once.Do(c.Stash) }})
		r.send(r.below("child"), "keep", "bug", "slow", "one")
		synctest.Wait()
		r.wantLosses("with their parents (1 for object/a/actor/child)")
	})
}

// A spamFilter is a mailbox that drops "spam".
type spamFilter struct{ actor.Mailbox }

func (f spamFilter) PostUserMessage(msg any) {
	if msg != "spam" {
		f.Mailbox.PostUserMessage(msg)
	}
}

// None of these programs loses work, so the stop must succeed.
func TestStopIgnoresOtherMessages(t *testing.T) {
	family := func(r *rig, handlers on) (top, child *actor.PID) {
		withChild := on{"Started": spawning("child", r.props("child", handlers))}
		for event, handler := range handlers {
			withChild[event] = handler
		}
		return r.spawn(r.props("a", withChild)), r.below("child")
	}
	for name, program := range map[string]func(r *rig) (cancel func()){
		"idle": func(r *rig) func() {
			r.wantEcho(r.spawnFamily())
			r.wantEcho(r.below("child/leaf"))
			r.wantEcho(r.below("pool"))
			return nil
		},
		"ticks during Stopping": func(r *rig) func() {
			top, child := family(r, on{"Stopping": sleep})
			cancelTop, cancelChild := r.tick(top), r.tick(child)
			return func() { cancelTop(); cancelChild() }
		},
		"ticks that pile up at a child": func(r *rig) func() {
			r.spawnWithChild(on{"tick": sleep})
			r.wantEcho(r.below("child"))
			return r.tick(r.below("child"))
		},
		"ticks that pile up at a pool": func(r *rig) func() {
			r.spawn(r.props("a", on{"Started": spawning("pool", r.pool(2, on{"tick": sleep}))}))
			return r.tick(r.below("pool"))
		},
		"a child's own scheduler": func(r *rig) func() {
			cancel := make(chan scheduler.CancelFunc, 1)
			r.spawnWithChild(on{"tick": sleep, "Started": func(c actor.Context) {
				cancel <- scheduler.NewTimerScheduler(c).RequestRepeatedly(0, 100*time.Millisecond, c.Self(), "tick")
			}})
			return betweenTicks(<-cancel)
		},
		"ticks that a parent answers while its child stops": func(r *rig) func() {
			return r.tick(r.spawn(r.props("a", on{"Started": spawning("child", r.props("child", on{"Stopping": sleep})),
				"tick": func(c actor.Context) { c.Send(r.below("child"), "ping") }})))
		},
		"ticks that a child forwards": func(r *rig) func() {
			r.spawnWithChild(on{"Started": spawning("leaf", r.props("leaf", on{"tick": sleep})),
				"tick": func(c actor.Context) { c.Forward(r.below("child/leaf")) }})
			return r.tick(r.below("child"))
		},
		"ticks that the actor itself forwards": func(r *rig) func() {
			return r.tick(r.spawn(r.props("a", on{"Started": spawning("child", r.props("child", on{"tick": sleep})),
				"tick": func(c actor.Context) { c.Forward(r.below("child")) }})))
		},
		"ticks for an actor that can't start": func(r *rig) func() {
			return r.tick(r.spawn(r.props("a", on{"Started": crash}), actors.Policy{Restarts: 1000, Backoff: time.Hour}))
		},
		"a goroutine's ticks that may be lost": func(r *rig) func() {
			top, child := family(r, on{"Stopping": sleep})
			go func() {
				for range 80 {
					time.Sleep(100 * time.Millisecond)
					r.root.Send(top, optional{})
					r.root.Send(child, optional{})
				}
			}()
			return nil
		},
		"ticks that aren't comparable": func(r *rig) func() {
			r.spawnWithChild(on{"other": sleep})
			return betweenTicks(scheduler.NewTimerScheduler(r.root).SendRepeatedly(0, 100*time.Millisecond, r.below("child"), []int{1}))
		},
		"a stashed tick": func(r *rig) func() {
			r.spawnWithChild(on{"tick": actor.Context.Stash})
			return r.tick(r.below("child"))
		},
		"continuations that have run, or may be lost": func(r *rig) func() {
			pid := r.spawn(r.props("a", on{"job": reenterAfter(time.Second), "other": reenterAfter(time.Hour)}))
			r.send(pid, "job")
			r.root.Send(pid, optional{})
			return nil
		},
		"jobs that the program's own mailbox drops": func(r *rig) func() {
			r.spawnWithChild(nil, actor.WithMailbox(func() actor.Mailbox { return spamFilter{actor.Unbounded()()} }))
			r.send(r.below("child"), "spam", "job")
			return nil
		},
		"a receive timeout": func(r *rig) func() {
			r.spawnWithChild(on{"Started": func(c actor.Context) { c.Send(c.Self(), "slow") }, "slow": func(c actor.Context) {
				c.Send(c.Self(), &actor.ReceiveTimeout{})
				time.Sleep(5 * time.Second)
			}})
			return nil
		},
		"filtered messages": func(r *rig) func() {
			r.spawnWithChild(nil, filter)
			r.send(r.below("child"), "spam", "spam")
			return nil
		},
		"a stash": func(r *rig) func() {
			var once sync.Once
			r.spawnWithChild(on{"keep": func(c actor.Context) { once.Do(c.Stash) }})
			r.send(r.below("child"), "keep", "bug")
			return nil
		},
		"a router's management": func(r *rig) func() {
			r.spawn(r.props("a", on{"Started": spawning("pool", r.pool(2, nil))}))
			fixture.Must(r.root.RequestFuture(r.below("pool"), &router.GetRoutees{}, time.Second).Result())
			return nil
		},
		"a watcher that forwards its notices": func(r *rig) func() {
			b := r.spawnB(nil)
			forward := func(c actor.Context) { c.Forward(b) }
			r.spawn(r.props("a", on{"Started": func(c actor.Context) { c.Watch(b); c.Spawn(r.props("child", nil)) }, "Terminated": forward,
				"Stopping": func(c actor.Context) { sleep(c); forward(c); c.Poison(b); c.Unwatch(b) }, "Stopped": forward}))
			return nil
		},
		"a goodbye that may be lost": func(r *rig) func() {
			r.spawn(r.props("a", on{"Stopping": slowly(r.spawnB(nil), optional{})}))
			return nil
		},
		"a child that the program stops": func(r *rig) func() {
			pid := r.spawn(r.props("a", on{"Started": spawning("child", r.props("child", on{"quit": func(c actor.Context) {
				time.Sleep(4 * time.Second)
				c.Stop(c.Self())
			}})), "long": func(actor.Context) { time.Sleep(5 * time.Second) }}))
			r.send(r.below("child"), "quit", "unwanted")
			r.send(pid, "long")
			return nil
		},
		"an actor that the program has stopped": func(r *rig) func() {
			b := r.spawnB(nil)
			r.root.Stop(b)
			r.spawn(r.props("a", on{"Stopping": slowly(b, "one")}))
			return nil
		},
	} {
		run(t, name, func(r *rig) {
			if cancel := program(r); cancel != nil {
				defer cancel()
			}
			time.Sleep(3050 * time.Millisecond)
			r.wantCleanShutdown()
		})
	}
}

type optional struct{}

func (optional) IgnoreDeadLetterLogging() {}

// These are the remedies in the errors.
func TestRemediesLoseNothing(t *testing.T) {
	run(t, "senders first", func(r *rig) {
		a := r.spawn(r.props("a", on{"job": slowly(r.spawnB(nil), "result")}))
		r.send(a, "job", "job")
		fixture.Check(r.T, r.root.PoisonFuture(a).Wait())
		r.wantCleanShutdown()
		r.want("b", "Started result result Stopping Stopped")
	})
	run(t, "routees", func(r *rig) {
		r.spawn(r.props("a", on{"Started": spawning("pool", r.pool(1, nil)), "Stopping": func(c actor.Context) {
			routees := fixture.Must(c.RequestFuture(r.below("pool"), &router.GetRoutees{}, time.Second).Result())
			for _, routee := range routees.(*router.Routees).PIDs {
				fixture.PanicIf(c.PoisonFuture(routee).Wait())
			}
		}}))
		r.send(r.below("pool"), "slow", "queued")
		r.wantCleanShutdown()
		r.want("routee", "Started slow queued Stopping Stopped")
	})
}

func TestDeadLettersAreLogged(t *testing.T) {
	run(t, "with a limit for each PID", func(r *rig) {
		system := r.vat.ActorSystem()
		for range 1000 {
			r.send(system.NewLocalPID("warehouse"), "secret")
		}
		r.root.Request(system.NewLocalPID("vat/object/depot/actor"), 7)
		log := r.log.String()
		if strings.Count(log, "warehouse") != 2 || !strings.Contains(log, "vat/object/depot/actor") || strings.Contains(log, "secret") {
			r.Errorf("the log is\n%s", log)
		}
	})
	run(t, "but not those of the runtime", func(r *rig) {
		pid, missing := r.spawn(r.props("a", on{"respond": func(c actor.Context) { c.Respond("to nobody") }})), r.vat.PID("object/gone")
		ctx, cancel := context.WithTimeout(r.Context(), time.Millisecond)
		defer cancel()
		_, err := actors.Ask[string](ctx, r.vat.ActorSystem(), pid, "slow", nil)
		fixture.WantError(r.T, err, "deadline")
		r.send(pid, "respond")
		fixture.Check(r.T, r.root.PoisonFuture(missing).Wait())
		fixture.Check(r.T, r.root.StopFuture(missing).Wait())
		_, err = r.root.RequestFuture(missing, &vat.Inspect{}, time.Second).Result()
		fixture.WantError(r.T, err, "dead letter")
		_, err = host.SpawnBelow(r.vat.ActorSystem(), missing, "child", r.props("", nil))
		fixture.WantError(r.T, err, "has stopped")
		r.wantCleanShutdown()
		if log := r.log.String(); log != "" {
			r.Errorf("the log is\n%s", log)
		}
	})
}

// A pipeline's error counts exactly the jobs that didn't get through, however the stop interleaves with them.
func TestEachJobIsDoneOrCounted(t *testing.T) {
	withRig(t, func(r *rig) {
		const jobs = 200
		pause := func(actor.Context) { time.Sleep(time.Millisecond) }
		b := r.spawnB(on{"job": pause})
		a := r.spawn(r.props("a", on{"job": func(c actor.Context) { pause(c); c.Forward(b) }}))
		for range jobs {
			r.send(a, "job")
		}
		time.Sleep(50 * time.Millisecond)
		err := r.shutdown()
		fixture.WantError(r.T, err, fmt.Sprintf("(%d for object/b)", jobs-strings.Count(r.seen("b"), "job")))
	})
}
