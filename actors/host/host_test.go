package host

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/actors"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/server"
	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/internal/core/capability"
)

// The methods of the objects of these tests.
const (
	mark  uint16 = iota // notes which instance ran it
	boom                // panics
	wait                // waits for testHost.let, or until its caller gives up
	goes                // calls Go, and then does the same as wait
	gasps               // calls Go, does the same as wait, and then panics
	none                // the object has no such method
)

// A testHost is a host that records what its instances do. Instances are numbered from 1.
type testHost struct {
	*Host
	t       *testing.T
	parent  *actor.PID
	entered chan int      // gets the instance of each wait, goes and gasps that has begun
	let     chan struct{} // lets one of these methods return
	ended   chan error    // gets the error of Stopped
	downs   chan int      // gets each instance that is shut down

	mu        sync.Mutex
	producing func(instance int) // called before an instance is made; may be nil
	made      int
	ran       []int // which instance ran each mark
	escalated []error
}

// newTestHost returns a host before Begin, so that a test can set producing.
func newTestHost(t *testing.T, policy actors.Policy, admission actors.Admission) *testHost {
	t.Helper()
	h := &testHost{t: t, entered: make(chan int, 100), let: make(chan struct{}, 100), ended: make(chan error, 2), downs: make(chan int, 100)}
	system, logger := NewSystem(slog.New(slog.DiscardHandler)), slog.New(slog.DiscardHandler)
	sup := NewSupervisor(system, logger, func(_ *actor.PID, reason any) {
		t.Errorf("the supervisor does not know the host that failed: %v", reason)
	})
	h.parent = system.Root.Spawn(actor.PropsFromFunc(Parent, Inline(), actor.WithSupervisor(sup)))
	t.Cleanup(func() {
		_ = system.Root.StopFuture(h.parent).Wait()
		system.Shutdown()
		time.Sleep(2 * time.Millisecond) // protoactor may count dead letters for another interval of actorsystem.New, also in a bubble.
	})
	host, err := sup.Spawn(h.parent, Config{
		Name:      "object/x",
		Produce:   h.makeInstance,
		Policy:    policy,
		Admission: admission,
		Owner:     h,
	})
	if err != nil {
		t.Fatal(err)
	}
	h.Host = host
	host.QueueIn(newServed(host))
	// Cleanups run in reverse order, so the host ends before its system, and leaves nothing behind.
	t.Cleanup(func() { host.End(exc.New(exc.Failed, "", "the test is over")) })
	return h
}

// host returns a host after Begin.
func host(t *testing.T, policy actors.Policy) *testHost {
	t.Helper()
	h := newTestHost(t, policy, actors.Admission{})
	h.Begin()
	return h
}

// Panicked implements Owner.
func (h *testHost) Panicked(capnp.Method, any) {}

// Stopped implements Owner.
func (h *testHost) Stopped(why error) { h.ended <- why }

// Escalated implements Owner.
func (h *testHost) Escalated(why error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.escalated = append(h.escalated, why)
}

func (h *testHost) makeInstance() ([]capability.Method, func()) {
	h.mu.Lock()
	h.made++
	n, producing := h.made, h.producing
	h.mu.Unlock()
	if producing != nil {
		producing(n)
	}
	impls := []func(context.Context, *server.Call) error{
		mark: func(context.Context, *server.Call) error {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.ran = append(h.ran, n)
			return nil
		},
		boom: func(context.Context, *server.Call) error { panic(fmt.Sprintf("boom of %d", n)) },
		wait: func(ctx context.Context, _ *server.Call) error { return h.await(ctx, n) },
		goes: func(ctx context.Context, c *server.Call) error { c.Go(); return h.await(ctx, n) },
		gasps: func(ctx context.Context, c *server.Call) error {
			c.Go()
			_ = h.await(ctx, n)
			panic(fmt.Sprintf("last gasp of %d", n))
		},
	}
	methods := make([]capability.Method, len(impls))
	for i, impl := range impls {
		methods[i] = capability.Method{Method: capnp.Method{MethodID: uint16(i)}, Handler: capability.HandlerFunc(func(ctx context.Context, _ capability.Incoming) error {
			return impl(ctx, ctx.Value(callKey{}).(*server.Call))
		})}
	}
	return methods, func() { h.downs <- n }
}

func (h *testHost) await(ctx context.Context, n int) error {
	h.entered <- n
	select {
	case <-h.let:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// runs returns the instance that has run each mark so far.
func (h *testHost) runs() []int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.ran)
}

// A reply is the Returner of one call. It sends the error to done, once.
type reply struct {
	err  error
	done chan error
}

func (r *reply) AllocResults(sz capnp.ObjectSize) (capnp.Struct, error) {
	_, seg := capnp.NewSingleSegmentMessage(nil)
	return capnp.NewRootStruct(seg, sz)
}
func (r *reply) PrepareReturn(err error) { r.err = err }
func (r *reply) Return()                 { r.done <- r.err }
func (r *reply) ReleaseResults()         {}

// call makes a call, and checks at the end of the test that its arguments were released once.
func (h *testHost) call(ctx context.Context, method uint16) <-chan error {
	return h.callWith(ctx, method, 0)
}

func (h *testHost) callWith(ctx context.Context, method uint16, bytes int) <-chan error {
	h.t.Helper()
	_, seg := capnp.NewSingleSegmentMessage(nil)
	args, err := capnp.NewRootStruct(seg, capnp.ObjectSize{PointerCount: 1})
	if err == nil && bytes > 0 {
		err = args.SetData(0, make([]byte, bytes))
	}
	if err != nil {
		h.t.Fatal(err)
	}
	r := &reply{done: make(chan error, 2)}
	released := make(chan struct{}, 2)
	h.Recv(ctx, capnp.Recv{
		Method:      capnp.Method{MethodID: method},
		Args:        args,
		ReleaseArgs: func() { released <- struct{}{} },
		Returner:    r,
	})
	h.t.Cleanup(func() {
		<-released // perhaps after the answer
		if len(released) > 0 {
			h.t.Errorf("the arguments of method %d were released again", method)
		}
	})
	return r.done
}

func wantNil(t *testing.T, what string, err error) {
	t.Helper()
	if err != nil {
		t.Errorf("%s: %v", what, err)
	}
}

// wantExc checks the type and the whole text of an exception.
func wantExc(t *testing.T, what string, err error, typ exc.Type, text string) {
	t.Helper()
	if err == nil || exc.TypeOf(err) != typ || err.Error() != text {
		t.Errorf("%s: %v, want %v: %s", what, err, typ, text)
	}
}

// wantRuns checks which instance ran each mark.
func (h *testHost) wantRuns(want ...int) {
	h.t.Helper()
	if got := h.runs(); !slices.Equal(got, want) {
		h.t.Errorf("marks were run by instances %v, want %v", got, want)
	}
}

// wantDown checks which instance is shut down next.
func (h *testHost) wantDown(want int) {
	h.t.Helper()
	if got := <-h.downs; got != want {
		h.t.Errorf("instance %d was shut down, want %d", got, want)
	}
}

// wantDowns checks that the first n instances are shut down, in any order.
func (h *testHost) wantDowns(n int) {
	h.t.Helper()
	down := map[int]bool{}
	for range n {
		down[<-h.downs] = true
	}
	for i := range n {
		if !down[i+1] {
			h.t.Errorf("instance %d was not shut down, of %d", i+1, n)
		}
	}
}
