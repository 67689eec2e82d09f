package api

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/goleak"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/core/dormant"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

// An actor joins the tree before it has an instance. These tests access it between those two steps.

type plainGreeter struct{}

func (plainGreeter) Greet(_ context.Context, name string) (string, error) { return name, nil }

func newPlainGreeter(context.Context, vat.Actor) (greeting.GreeterServer, error) {
	return plainGreeter{}, nil
}

// TestDeactivateBeforeFirstInstance does what a graceful stop does to a durable object that is just being spawned.
func TestDeactivateBeforeFirstInstance(t *testing.T) {
	usage := dormant.Idle
	x, err := vat.SpawnActor[greeting.Greeter](soloVat(t), greeting.GreeterMethods, newPlainGreeter, func(c *host.Config) {
		c.Dormant = new(dormant.Config)
		c.OnSpawn = func(h *host.Host) { usage, _ = h.Dormant().Actor.Deactivate(false) }
	})
	if err != nil {
		t.Fatal(err)
	}
	defer x.Release()
	if usage != dormant.Busy {
		t.Errorf("Deactivate() = %v, want %v", usage, dormant.Busy)
	}
}

// TestTreeAccessDuringSpawn lists, inspects and stops actors and pools while they are spawned. Each has its mailbox by then: a
// substitute would leak its goroutine.
func TestTreeAccessDuringSpawn(t *testing.T) {
	longtests.Extra(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	before := goleak.IgnoreCurrent()
	v := soloVat(t)
	ctx, cancel := context.WithCancel(t.Context())
	var others sync.WaitGroup
	for _, access := range []func(){
		func() { v.RunningCalls(nil, 1) },
		func() { _, _ = v.Subtree("object/x", 1) },
		func() { v.ActorSystem().Root.Poison(v.PID("object/x")) },
	} {
		others.Go(func() {
			for ctx.Err() == nil {
				access()
				runtime.Gosched()
			}
		})
	}
	for i := range 5000 {
		var x greeting.Greeter
		if i%2 == 0 { // Either fails if the actor is stopped first.
			x, _ = vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods, newPlainGreeter, vat.Named("x"))
		} else {
			x, _ = vat.SpawnPool[greeting.Greeter](v, 1, greeting.GreeterMethods, newPlainGreeter, vat.Named("x"))
		}
		_ = v.StopActor(ctx, "object/x") // It may have stopped already.
		x.Release()
	}
	cancel()
	others.Wait()
	if err := v.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	goleak.VerifyNone(t, before)
}

// TestRefusedSpawnLeavesNothing tries a name that is taken. The refused actor is collected, and the first one keeps its place.
func TestRefusedSpawnLeavesNothing(t *testing.T) {
	v := soloVat(t)
	first, err := vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods, newPlainGreeter, vat.Named("x"))
	if err != nil {
		t.Fatal(err)
	}
	defer first.Release()
	collected, state := make(chan struct{}), new([64]byte)
	runtime.AddCleanup(state, func(c chan struct{}) { close(c) }, collected)
	construct := func(context.Context, vat.Actor) (greeting.GreeterServer, error) {
		state[0]++
		return plainGreeter{}, nil
	}
	if _, err := vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods, construct, vat.Named("x")); !errors.Is(err, actor.ErrNameExists) {
		t.Fatalf("SpawnActor() = %v, want %v", err, actor.ErrNameExists)
	}
	for isCollected, tries := false, 0; !isCollected; tries++ {
		if tries == 500 {
			t.Fatal("the refused actor stays in memory")
		}
		runtime.GC()
		select {
		case <-collected:
			isCollected = true
		case <-time.After(10 * time.Millisecond):
		}
	}
	if _, err := v.Subtree("object/x", 1); err != nil {
		t.Error(err)
	}
	if _, err := first.Greet(t.Context(), ""); err != nil {
		t.Error(err)
	}
}
