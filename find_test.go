package vatwork

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/testutil/nodefixture"
)

// counted is a greeter that counts who was greeted.
type counted struct {
	mu    *sync.Mutex
	names map[string]int
}

func (c counted) Greet(_ context.Context, call greeting.Greeter_greet) error {
	name, err := call.Args().Name()
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.names[name]++
	return nil
}

var greet = nodefixture.Greet

// TestRollingRestart restarts a service under load, with real connections and gossip. Each call runs
// once.
func TestRollingRestart(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const restarts, callers, callsBetween = 5, 8, 20
		service := counted{&sync.Mutex{}, map[string]int{}}
		cfg := configure(t, "store")
		serve := func() *Node {
			n, _ := start(t, cfg)
			if err := n.Publish(t.Context(), "store", greeting.Greeter_ServerToClient(service)); err != nil {
				t.Fatal(err)
			}
			return n
		}
		n := serve()
		client, _ := start(t, configure(t, "client"))
		store := Find[greeting.Greeter](client, "store")
		defer store.Release()

		var made [callers]atomic.Int64
		var all sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		progress := make(chan struct{}, 1)
		for i := range made {
			all.Go(func() {
				for ctx.Err() == nil {
					if err := greet(t.Context(), store, fmt.Sprint(i, " ", made[i].Load())); err != nil {
						t.Errorf("a call while the service restarts = %v", err)
						stop()
					}
					made[i].Add(1)
					select {
					case progress <- struct{}{}:
					default:
					}
				}
			})
		}
		total := func() (sum int64) {
			for i := range made {
				sum += made[i].Load()
			}
			return sum
		}
		for range restarts {
			for enough := total() + callers*callsBetween; total() < enough && ctx.Err() == nil; {
				<-progress
			}
			if err := n.Close(); err != nil {
				t.Errorf("Close() = %v", err)
			}
			n = serve()
		}
		stop()
		all.Wait()
		for name, times := range service.names {
			if times != 1 {
				t.Errorf("call %s has run %d times", name, times)
			}
		}
		if int64(len(service.names)) != total() {
			t.Errorf("%d calls were made, and %d have run", total(), len(service.names))
		}
	})
}

// TestFindAfterLeave looks up a name at a node that has left the cluster, and still forwards calls: see Node.Close.
func TestFindAfterLeave(t *testing.T) {
	host, log := start(t, configure(t, "host"))
	leaving, _ := start(t, configure(t, "leaving", joining(host)))
	if err := host.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(greeter{"host"})); err != nil {
		t.Fatal(err)
	}
	if err := leaving.Member().Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	for !strings.Contains(log.String(), "member left") { // Until then, host takes all calls.
		if t.Context().Err() != nil {
			t.Fatal("host does not notice that the other node has left")
		}
		runtime.Gosched()
	}
	c, err := Lookup[greeting.Greeter](t.Context(), leaving, "greeter")
	if err != nil {
		t.Fatal(err)
	}
	c.Release()
}

// Calls on a name that nobody can publish fail at once, with a short error.
func TestFindInvalidName(t *testing.T) {
	n, _ := start(t, configure(t, "alice", beOpen))
	for name, want := range map[string]string{
		"": "empty", strings.Repeat("n", 1<<20): "at most 128", "greeter\n": "not printable", "caf\xe9": "not printable",
	} {
		for _, find := range []func(Finder, string) greeting.Greeter{Find[greeting.Greeter], FindBalanced[greeting.Greeter]} {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			g := find(n, name)
			for _, err := range []error{greet(ctx, g, "x"), Ready(ctx, g)} {
				if ctx.Err() != nil || err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 200 {
					t.Fatalf("%.20q: got %.300v, want a short error with %q before the deadline", name, err, want)
				}
			}
			g.Release()
			cancel()
		}
	}
}
