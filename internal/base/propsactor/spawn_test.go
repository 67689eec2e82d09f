package propsactor_test

import (
	"errors"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/router"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/vat"
)

func TestRefusals(t *testing.T) {
	withRig(t, func(r *rig) {
		routee := actor.WithFunc(r.receiver("routee", nil))
		atRoot := actor.WithSpawnFunc(func(s *actor.ActorSystem, id string, props *actor.Props, _ actor.SpawnerContext) (*actor.PID, error) {
			return actor.DefaultSpawner(s, id, props, s.Root)
		})
		for _, c := range []struct {
			props *actor.Props
			want  string
		}{
			{nil, "actor.PropsFromProducer"},
			{new(actor.Props), "actor.PropsFromProducer"},
			{router.NewRoundRobinPool(2, routee), "spawns the router as its child"},
			{router.NewBroadcastPool(2), "spawns the router as its child"},
			{router.NewRandomGroup(r.root.Spawn(r.props("", nil))), "spawns the router as its child"},
			{r.props("root", nil, atRoot), "actor.DefaultSpawner"},
			{actor.PropsFromProducer(func() actor.Actor { panic("no database") }), "no database"},
		} {
			_, err := vat.SpawnProps(r.vat, c.props, vat.Named("a"))
			fixture.WantError(r.T, err, c.want)
			r.wantGone("object/a")
		}
		r.want("routee", "")
		r.want("root", "Started Stopping Stopped")

		if pid := r.spawn(r.props("a", nil)); pid.Id != "vat/object/a/actor" {
			r.Errorf("after the refusals, the actor's ID is %s", pid.Id)
		}
		if _, err := vat.SpawnProps(r.vat, r.props("", nil), vat.Named("a")); !errors.Is(err, actor.ErrNameExists) {
			r.Errorf("a second actor with the name fails with %v", err)
		}
		_, err := vat.SpawnProps(nil, r.props("", nil))
		fixture.WantError(r.T, err, "parent is nil")
		r.wantCleanShutdown()
		if _, err := vat.SpawnProps(r.vat, r.props("", nil)); !errors.Is(err, vat.ErrClosed) {
			r.Errorf("a closed vat fails with %v", err)
		}
	})
}

type decorated struct{ actor.Context }

type mailboxStats struct{ *rig }

func (mailboxStats) MailboxStarted()     {}
func (mailboxStats) MailboxEmpty()       {}
func (mailboxStats) MessageReceived(any) {}

func (s mailboxStats) MessagePosted(msg any) {
	if text, ok := actor.UnwrapEnvelopeMessage(msg).(string); ok {
		s.note("mailbox", text)
	}
}

func TestOptionsOfPropsApply(t *testing.T) {
	withRig(t, func(r *rig) {
		props := r.props("a", on{"Started": func(c actor.Context) {
			if _, ok := c.(decorated); ok {
				r.note("options", "decorator")
			}
			spawning("child", r.props("child", nil))(c)
		}},
			actor.WithOnInit(func(actor.Context) { r.note("options", "init") }),
			actor.WithMailbox(actor.Bounded(8, mailboxStats{r})),
			actor.WithContextDecorator(func(next actor.ContextDecoratorFunc) actor.ContextDecoratorFunc {
				return func(c actor.Context) actor.Context { return next(decorated{c}) }
			}),
			actor.WithReceiverMiddleware(func(next actor.ReceiverFunc) actor.ReceiverFunc {
				return func(c actor.ReceiverContext, e *actor.MessageEnvelope) {
					if e.Message != "spam" {
						next(c, e)
					}
				}
			}),
			actor.WithSenderMiddleware(func(next actor.SenderFunc) actor.SenderFunc {
				return func(c actor.SenderContext, to *actor.PID, e *actor.MessageEnvelope) {
					r.note("options", "sender")
					next(c, to, e)
				}
			}),
			actor.WithSpawnMiddleware(func(next actor.SpawnFunc) actor.SpawnFunc {
				return func(s *actor.ActorSystem, id string, props *actor.Props, parent actor.SpawnerContext) (*actor.PID, error) {
					r.note("options", "spawn")
					return next(s, id, props, parent)
				}
			}))
		pid := r.spawn(props)
		r.send(pid, "spam")
		r.wantEcho(pid)
		r.wantPanicked(r.below("child"), "bug")
		r.want("a", "Started hi")
		r.want("mailbox", "spam hi")
		r.want("options", "init decorator spawn sender")
		r.wantCleanShutdown()
	})
}

func TestSynchronizedDispatcher(t *testing.T) {
	withRig(t, func(r *rig) {
		inline := actor.WithDispatcher(actor.NewSynchronizedDispatcher(10))
		pid := r.spawn(r.props("a", on{"Started": spawning("child", r.props("child", nil, inline))}, inline))
		r.wantPanicked(r.below("child"), "bug")
		r.wantPanicked(pid, "bug")
		r.wantEcho(pid)
		r.wantCleanShutdown()
		r.want("a", "Started bug Restarting Terminated Started hi Stopping Terminated Stopped")
	})
}

func TestRootActorsStayAsTheyAre(t *testing.T) {
	withRig(t, func(r *rig) {
		props := r.props("a", nil)
		r.spawn(props)
		pid := r.root.Spawn(props)
		r.wantCleanShutdown()
		if _, err := r.ask(pid, "bug"); errors.Is(err, vat.Panicked) {
			r.Errorf("Ask() = %v, want a timeout", err)
		}
		r.wantEcho(pid)
		r.want("panics", "")
	})
}

// Forward refuses system messages, whoever the receiver is. The context keeps the interfaces of protoactor's own.
func TestForwardKeepsSystemMessages(t *testing.T) {
	withRig(t, func(r *rig) {
		member, root := r.spawnB(nil), r.root.Spawn(r.props("root", nil))
		defer r.root.Stop(root)
		forward := func(c actor.Context) { c.Forward(member); c.Forward(root) }
		child := r.props("child", on{"Started": func(c actor.Context) { forward(c); c.Stop(c.Self()) }})
		pid := r.spawn(r.props("a", on{"Started": func(c actor.Context) { forward(c); c.Spawn(child) }, "Terminated": forward,
			"hi": func(c actor.Context) { _ = c.(actor.Supervisor); forward(c) }}))
		r.wantEcho(pid)
		r.want("a", "Started Terminated hi")
		r.want("b", "Started hi")
		r.want("root", "Started hi")
	})
}

func TestForwardKeepsPriority(t *testing.T) {
	withRig(t, func(r *rig) {
		b := r.root.Spawn(r.props("b", nil, actor.WithMailbox(actor.UnboundedPriority())))
		defer r.root.Stop(b)
		r.send(b, "slow", "queued")
		r.root.Send(r.spawn(r.props("a", on{"other": func(c actor.Context) { c.Forward(b) }})), urgent{})
		time.Sleep(2 * time.Second)
		r.want("b", "Started slow other queued")
	})
}

func TestSupervisorEventsOfTopLevelActor(t *testing.T) {
	withRig(t, func(r *rig) {
		pid := r.spawn(r.props("a", nil), actors.Policy{Restarts: 1})
		r.vat.ActorSystem().EventStream.Subscribe(func(event any) {
			if e, ok := event.(*actor.SupervisorEvent); ok && e.Child.Equal(pid) && e.Reason == "a bug" {
				r.note("events", e.Directive.String())
			}
		})
		r.send(pid, "bug", "bug")
		time.Sleep(time.Minute)
		r.want("events", "RestartDirective StopDirective")
	})
}

// TestPoolThatOutlivesItsParentIsForgotten stops a pool only after its parent has terminated. The vat must not keep the parent's state.
func TestPoolThatOutlivesItsParentIsForgotten(t *testing.T) {
	withRig(t, func(r *rig) {
		var state weak.Pointer[[1 << 10]byte]
		pools := make(chan *actor.PID, 1)
		parent := r.spawn(actor.PropsFromProducer(func() actor.Actor {
			own := new([1 << 10]byte)
			state = weak.Make(own)
			return actor.ReceiveFunc(func(c actor.Context) {
				if _, isStarted := c.Message().(*actor.Started); isStarted {
					own[0]++
					pools <- c.Spawn(r.pool(1, nil))
				}
			})
		}))
		fixture.Check(t, r.root.PoisonFuture(parent).Wait())
		r.root.Poison(<-pools)
		time.Sleep(time.Minute)
		if runtime.GC(); state.Value() != nil {
			t.Error("the parent's state is still in memory")
		}
	})
}
