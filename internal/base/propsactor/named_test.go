package propsactor_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/persistence"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/vat"
)

// spawnNamed spawns an actor with an ID, and lets it start.
func (r *rig) spawnNamed(name string, props *actor.Props) *actor.PID {
	r.Helper()
	defer synctest.Wait()
	pid, err := vat.SpawnPropsNamed(r.vat, props, name)
	if err != nil || pid.Id != name {
		r.Fatalf("SpawnPropsNamed(%q) = %v, %v", name, pid, err)
	}
	return pid
}

func (r *rig) wantTaken(name string) {
	r.Helper()
	if pid, err := vat.SpawnPropsNamed(r.vat, r.props("second", nil), name); err != actor.ErrNameExists || pid.GetId() != name || pid == nil {
		r.Errorf("SpawnPropsNamed(%q) = %v, %v, want its PID and ErrNameExists", name, pid, err)
	}
}

func TestAnyNameIsTheID(t *testing.T) {
	long := strings.Repeat("é", 100)
	withRig(t, func(r *rig) {
		names := []string{"depot", "7", "#7", "", "a b", "a_b", "a/b", "depot/actor", "/", "$1", "ask$1", "vatican", "\n", "\xff", long, long + "2"}
		for _, name := range names {
			r.spawnNamed(name, r.props(name, on{"Started": spawning("child", r.props("", nil))}))
		}
		for _, name := range names {
			r.wantTaken(name)
			r.wantEcho(r.vat.ActorSystem().NewLocalPID(name))
		}
		found := map[string]bool{}
		for _, host := range r.vat.Tree().Children {
			top := host.Children[0]
			id := r.vat.PID(top.ID).Id
			found[id] = true
			if child := r.vat.PID(top.Children[0].ID).Id; top.ID != host.ID+"/actor" || child != id+"/child" {
				r.Errorf("%q has the child %q, and the tree\n%v", id, child, host)
			}
			fixture.Check(r.T, r.vat.RestartActor(r.Context(), top.Children[0].ID))
			fixture.Check(r.T, r.vat.StopActor(r.Context(), host.ID))
			_, err := r.ask(r.vat.ActorSystem().NewLocalPID(id), "hi")
			fixture.WantError(r.T, err, "has stopped")
		}
		for _, name := range names {
			if !found[name] {
				r.Errorf("no path in the tree has led to the PID %q", name)
			}
		}
	})
}

func TestOperatorActsOnNamedActor(t *testing.T) {
	for _, name := range []string{"depot", "7", "rooms/a b"} {
		run(t, name, func(r *rig) {
			pid := r.spawnNamed(name, r.props("a", nil))
			fixture.Must(r.vat.Subtree("object/"+name, 0))
			fixture.Check(r.T, r.vat.RestartActor(r.Context(), "object/"+name))
			r.wantEcho(pid)
			r.send(pid, "slow", "queued")
			fixture.Check(r.T, r.vat.StopActor(r.Context(), "object/"+name))
			r.want("a", "Started Restarting Started hi slow queued Stopping Stopped")
		})
	}
}

func TestNamedActorsLeaveOtherIDsAlone(t *testing.T) {
	withRig(t, func(r *rig) {
		r.spawnNamed("1", r.props("one", nil))
		unnamed, a := fixture.Must(vat.SpawnProps(r.vat, r.props("unnamed", nil))), r.spawn(r.props("a", nil))
		if unnamed.Id != "vat/object/1/actor" || a.Id != "vat/object/a/actor" {
			r.Errorf("the IDs of SpawnProps are %s and %s", unnamed.Id, a.Id)
		}
		r.spawnNamed("a", r.props("named", nil))
		fixture.Check(r.T, r.vat.StopActor(r.Context(), "object/1"))
		fixture.Check(r.T, r.vat.StopActor(r.Context(), "object/a/actor"))
		r.want("unnamed", "Started Stopping Stopped")
		r.want("a", "Started Stopping Stopped")
		r.want("one", "Started")
		r.want("named", "Started")
	})
}

func TestNamedRefusals(t *testing.T) {
	withRig(t, func(r *rig) {
		for _, name := range []string{"vat", "vat/object/a", "vat/session", "deadletter", "eventstream"} {
			pid, err := vat.SpawnPropsNamed(r.vat, r.props("a", nil), name)
			if fixture.WantError(r.T, err, "reserved"); pid != nil || errors.Is(err, actor.ErrNameExists) {
				r.Errorf("SpawnPropsNamed(%q) = %v, %v", name, pid, err)
			}
		}
		for want, props := range map[string]*actor.Props{
			"props is nil": nil,
			"router":       r.pool(1, nil),
			"no database":  actor.PropsFromProducer(func() actor.Actor { panic("no database") }),
		} {
			_, err := vat.SpawnPropsNamed(r.vat, props, "a")
			fixture.WantError(r.T, err, want)
		}
		r.spawnNamed("a", r.props("a", nil))
		_, err := vat.SpawnPropsNamed(nil, r.props("a", nil), "b")
		fixture.WantError(r.T, err, "vat is nil")
		r.wantCleanShutdown()
		if _, err := vat.SpawnPropsNamed(r.vat, r.props("a", nil), "a"); !errors.Is(err, vat.ErrClosed) {
			r.Errorf("a closed vat fails with %v", err)
		}
	})
}

// A slowMailbox takes a second to get ready, when its actor is in the registry already.
type slowMailbox struct{ actor.Mailbox }

func (m slowMailbox) RegisterHandlers(invoker actor.MessageInvoker, dispatcher actor.Dispatcher) {
	time.Sleep(time.Second)
	m.Mailbox.RegisterHandlers(invoker, dispatcher)
}

func TestNameIsTakenUntilTermination(t *testing.T) {
	run(t, "beyond StopTimeout", func(r *rig) {
		old := r.spawnNamed("a", r.props("old", on{"Stopping": func(actor.Context) { time.Sleep(time.Minute) }}))
		r.root.Stop(old)
		for range 2 {
			time.Sleep(25 * time.Second)
			r.wantTaken("a")
		}
		time.Sleep(25 * time.Second)
		r.spawnNamed("a", r.props("new", nil))
		r.wantEcho(old)
		r.want("new", "Started hi")
	})
	run(t, "by a root actor", func(r *rig) {
		defer r.root.Stop(fixture.Must(r.root.SpawnNamed(r.props("root", nil), "a")))
		r.wantTaken("a")
	})
	run(t, "by a root actor, during the spawn", func(r *rig) {
		racing := actor.WithSpawnFunc(func(s *actor.ActorSystem, id string, props *actor.Props, parent actor.SpawnerContext) (*actor.PID, error) {
			fixture.Must(s.Root.SpawnNamed(r.props("root", nil), id))
			return actor.DefaultSpawner(s, id, props, parent)
		})
		pid, err := vat.SpawnPropsNamed(r.vat, r.props("a", nil, racing), "a")
		if err != actor.ErrNameExists {
			r.Fatalf("SpawnPropsNamed() = %v, %v", pid, err)
		}
		r.wantEcho(pid)
		r.want("root", "Started hi")
		r.wantGone("object/a")
	})
	run(t, "by one of many callers", func(r *rig) {
		props := r.props("a", nil, actor.WithOnInit(sleep))
		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				pid, err := vat.SpawnPropsNamed(r.vat, props, "a")
				if err == nil {
					r.note("spawns", "one")
				}
				r.wantEcho(pid)
			})
		}
		callers.Wait()
		r.want("spawns", "one")
		r.wantTree("object/a", 0, "object/a  serving\n└── object/a/actor  serving\n")
	})
	run(t, "by an actor whose mailbox isn't ready", func(r *rig) {
		props := r.props("a", nil, actor.WithMailbox(func() actor.Mailbox { return slowMailbox{actor.Unbounded()()} }))
		go func() { fixture.Must(vat.SpawnPropsNamed(r.vat, props, "a")) }()
		synctest.Wait()
		pid, _ := vat.SpawnPropsNamed(r.vat, props, "a")
		r.wantEcho(pid)
	})
	run(t, "by the caller, during its spawn", func(r *rig) {
		inline := actor.WithDispatcher(actor.NewSynchronizedDispatcher(10))
		r.spawnNamed("a", r.props("a", on{"Started": func(actor.Context) { r.wantTaken("a") }}, inline))
	})
	run(t, "and free in Stopped", func(r *rig) {
		start := time.Now()
		old := r.spawnNamed("a", r.props("old", on{"Stopped": func(actor.Context) {
			fixture.Must(vat.SpawnPropsNamed(r.vat, r.props("new", nil), "a"))
		}}))
		fixture.Check(r.T, r.root.StopFuture(old).Wait())
		r.want("new", "Started")
		if took := time.Since(start); took >= actors.DefaultPolicy().StopTimeout {
			r.Errorf("the actor took %v to replace itself", took)
		}
	})
}

type journal struct{ persistence.ProviderState }

func (j journal) GetState() persistence.ProviderState { return j.ProviderState }

// An account adds up deposits, and answers a string with its balance.
type account struct {
	persistence.Mixin
	balance int64
}

func (a *account) Receive(c actor.Context) {
	switch m := c.Message().(type) {
	case *wrapperspb.Int64Value:
		if !a.Recovering() {
			a.PersistReceive(m)
		}
		a.balance += m.Value
	case string:
		c.Respond(fmt.Sprint(a.balance))
	}
}

// The keys of journals are the IDs of PIDs, so those must never change.
func TestJournalsAreReplayed(t *testing.T) {
	withRig(t, func(r *rig) {
		j := journal{persistence.NewInMemoryProvider(100)}
		props := actor.PropsFromProducer(func() actor.Actor { return new(account) }, actor.WithReceiverMiddleware(persistence.Using(j)))
		j.PersistEvent("account", 0, wrapperspb.Int64(1))
		j.PersistEvent("vat/object/a/actor", 0, wrapperspb.Int64(2))
		for want, pid := range map[string]*actor.PID{"1": r.spawnNamed("account", props), "2": r.spawn(props)} {
			if got, err := r.ask(pid, "balance"); got != want {
				r.Errorf("%s has the balance %q, %v, want %s", pid.Id, got, err, want)
			}
		}
	})
}
