package saved_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// ring waits, and then calls the room whose key comes first in next, with the rest as the name.
func (x *simRoom) ring(ctx context.Context, next string) (uint32, error) {
	vat.Go(ctx)
	time.Sleep(300 * time.Millisecond)
	key, name, _ := strings.Cut(next, "/")
	return chat.Room{Ref: x.guide.At("room", key)}.Say(ctx, name)
}

// TestLeaveDuringCircle stops one of two nodes while rooms call each other in a circle. The last call of a circle needs a room that runs the first one,
// and so cannot move yet. No call fails, and the node stops soon.
func TestLeaveDuringCircle(t *testing.T) {
	testRings(t, 2, func(i int) string { return fmt.Sprintf("ring other%d/ring key%d/hello", i, i) })
}

// TestLeaveDuringChain stops the only node while its rooms call each other. There is no other node that could run these calls.
func TestLeaveDuringChain(t *testing.T) {
	testRings(t, 1, func(i int) string { return fmt.Sprintf("ring other%d/hello", i) })
}

func testRings(t *testing.T, nodes int, name func(i int) string) {
	runSim(t, 1, func(t *testing.T, s *sim) {
		for range nodes {
			s.join()
		}
		s.awaitEven()
		var callers sync.WaitGroup
		for i := range 40 {
			begin := s.upTo(100 * time.Millisecond)
			callers.Go(func() {
				time.Sleep(begin)
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				defer cancel()
				if _, err := (chat.Room{Ref: s.guide.At("room", fmt.Sprint("key", i))}).Say(ctx, name(i)); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(200 * time.Millisecond)
		began := time.Now()
		n := s.nodes[0]
		n.stop()
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the node stopped after %v", took)
		}
		s.mu.Lock()
		s.nodes = s.nodes[1:]
		s.mu.Unlock()
		callers.Wait()
		s.end()
	})
}

// A caller forwards greetings to another object by key of its node.
type caller struct {
	node  *vatwork.Node
	begun chan struct{}
}

func (c caller) Greet(ctx context.Context, name string) (string, error) {
	if saved.Key(ctx) == "last" {
		return "Hello, " + name + "!", nil
	}
	close(c.begun)
	time.Sleep(300 * time.Millisecond) // until the node stops
	return saved.At[greeting.Greeter](c.node, "greeter", "last").Greet(ctx, name)
}

// TestStopNode stops a node while one of its objects is about to call another one for the first time.
func TestStopNode(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, nodes *nodetest.Simulation) {
		begun := make(chan struct{})
		host := nodes.Start("host")
		greeters := saved.KindOf("greeter", greeting.GreeterMethods, func(context.Context, chat.Recipe) (greeting.GreeterServer, error) {
			return caller{host, begun}, nil
		})
		if _, err := saved.Serve(t.Context(), host, saved.ServeOptions{}, greeters); err != nil {
			t.Fatal(err)
		}
		client := nodes.Start("client")
		stopped := make(chan error)
		go func() {
			<-begun
			stopped <- host.Close()
		}()
		text, err := saved.At[greeting.Greeter](client, "greeter", "first").Greet(t.Context(), "world")
		if text != "Hello, world!" || err != nil {
			t.Errorf("Greet() = %q, %v", text, err)
		}
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}
