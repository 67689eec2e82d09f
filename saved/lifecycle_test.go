package saved_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// A supervisor is an object by key with a child. It stops when it is told to.
type supervisor struct {
	self   vat.Actor
	events chan<- string
	name   string
}

func (s supervisor) Greet(ctx context.Context, command string) (string, error) {
	if command == "stop" {
		vat.ActorOf(ctx).Stop(nil)
	}
	return s.name, nil
}

func (s supervisor) Shutdown() {
	if s.self.Do(func() {}) || s.self.Context().Err() == nil {
		s.events <- "the handle still works"
	}
	s.events <- s.name
}

// TestLifecycleOfObjectByKey deactivates an object by Stop, and by leaving it idle. Each time its handle ends, then its child
// stops, and then it shuts down. The next call activates it again.
func TestLifecycleOfObjectByKey(t *testing.T) {
	nodes, events := nodetest.New(t), make(chan string, 10)
	node := nodes.Start("host")
	var activations atomic.Int32
	kind := saved.KindOf("boss", greeting.GreeterMethods, func(ctx context.Context, _ roomapi.Recipe) (greeting.GreeterServer, error) {
		activations.Add(1)
		self := vat.ActorOf(ctx)
		child, err := vat.SpawnActor[greeting.Greeter](self, greeting.GreeterMethods, func(_ context.Context, self vat.Actor) (greeting.GreeterServer, error) {
			return supervisor{self, events, "child"}, nil
		}, vat.Named("child"))
		t.Cleanup(child.Release)
		return supervisor{self, events, "boss"}, err
	})
	if _, err := saved.Serve(t.Context(), node, saved.ServeOptions{Idle: time.Second}, kind); err != nil {
		t.Fatal(err)
	}
	boss := saved.At[greeting.Greeter](node, "boss", "a")
	for i, command := range []string{"stop", "", "stop"} {
		if _, err := boss.Greet(t.Context(), command); err != nil || int(activations.Load()) != i+1 {
			t.Fatalf("call %d = %v, after %d activations", i, err, activations.Load())
		}
		if first, second := <-events, <-events; first != "child" || second != "boss" {
			t.Errorf("after call %d came %q and %q, want the child's Shutdown, and then the parent's", i, first, second)
		}
	}
}
