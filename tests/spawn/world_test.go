package spawn

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

func TestMain(m *testing.M) { fixture.NodeMain(m) }

// A world has a node that spawns tasks. It keeps their first references from the garbage collector, so only a release stops them.
type world struct {
	*testing.T
	sim     *nodetest.Simulation
	host    *vatwork.Node
	running atomic.Int32
	first   sync.Map
}

func inWorld(t *testing.T, f func(*world)) {
	t.Helper()
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		f(&world{T: t, sim: sim, host: sim.Start("stadium")})
	})
}

type task struct{ running *atomic.Int32 }

func (task) Ping(context.Context) error { return nil }
func (x task) Shutdown()                { x.running.Add(-1) }

func (w *world) spawn() Task {
	x, err := vat.SpawnActor[Task](w.host.Vat(), TaskMethods, func(context.Context, vat.Actor) (TaskServer, error) {
		w.running.Add(1)
		return task{&w.running}, nil
	})
	w.check(err)
	w.first.Store(x, true)
	return x
}

// give is the usual method of a factory.
func (w *world) give(ctx context.Context, _ string) (Task, error) {
	return vat.Give(ctx, w.spawn()), nil
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Error(err)
	}
}

func (w *world) wantRunning(want int32, when string) {
	w.Helper()
	time.Sleep(time.Second)
	if got := w.running.Load(); got != want {
		w.Errorf("%d tasks run %s, want %d", got, when, want)
	}
}

// A factory has a function for each method that a test calls.
type factory struct {
	one  func(context.Context, string) (Task, error)
	many func(context.Context, uint32) ([]Task, string, error)
	take func(context.Context, Task) error
}

func (f factory) One(ctx context.Context, how string) (Task, error)          { return f.one(ctx, how) }
func (f factory) Many(ctx context.Context, n uint32) ([]Task, string, error) { return f.many(ctx, n) }
func (f factory) Take(ctx context.Context, x Task) error                     { return f.take(ctx, x) }

func (f factory) construct(context.Context, vat.Actor) (FactoryServer, error) { return f, nil }

// A caller is a reference to the factory, and the vat that has it.
type caller struct {
	Factory
	name string
	vat  *vat.Vat
}

// callers publishes x, and returns each kind of reference to it.
func (w *world) callers(x Factory) []caller {
	w.check(vatwork.Publish(w.Context(), w.host, "factory", x))
	passOn := func(ctx context.Context, _ vat.ClientCall, next func(context.Context) error) error {
		return next(ctx)
	}
	intercepted := w.sim.Start("intercepted", func(c *vatwork.Config) { c.ClientInterceptors = []vat.ClientInterceptor{passOn} })
	all := []caller{{x, "the first reference", w.host.Vat()}}
	for _, at := range []struct {
		name string
		vatwork.Finder
	}{{"the host", w.host}, {"a member", w.sim.Start("member")}, {"a member with an interceptor", intercepted}, {"a client", w.sim.Dial("client")}} {
		all = append(all, caller{vatwork.Find[Factory](at.Finder, "factory"), at.name, at.Vat()})
	}
	return all
}

// manyAsCapnpc calls Many as the code of capnpc-go does. The clients are valid until release is called.
func (c caller) manyAsCapnpc(w *world, count uint32) (tasks []capnp.Client, release func()) {
	client := vat.ToClient(c.vat, c.Factory)
	defer client.Release()
	answer, release := client.SendCall(w.Context(), capnp.Send{
		Method: factory_many, ArgsSize: capnp.ObjectSize{DataSize: 8},
		PlaceArgs: func(s capnp.Struct) error { s.SetUint32(0, count); return nil },
	})
	results, err := answer.Struct()
	if err != nil {
		w.Fatalf("%s: %v", c.name, err)
	}
	list := capnp.CapList[capnp.Client](fixture.Must(results.Ptr(0)).List())
	for i := range list.Len() {
		tasks = append(tasks, fixture.Must(list.At(i)))
	}
	return tasks, release
}

func pingAsCapnpc(ctx context.Context, x capnp.Client) error {
	answer, release := x.SendCall(ctx, capnp.Send{Method: task_ping})
	defer release()
	_, err := answer.Struct()
	return err
}
