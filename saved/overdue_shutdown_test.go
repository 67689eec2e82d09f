package saved_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// A straggler's work ignores its context, and ends only after some time, or when Shutdown runs.
type straggler struct {
	takes  time.Duration
	down   chan struct{}
	events chan<- string
}

func (s straggler) Greet(ctx context.Context, command string) (_ string, err error) {
	self := vat.ActorOf(ctx)
	switch command {
	case "timer":
		_, err = self.After(0, s.work)
	case "concurrent timer":
		_, err = self.After(0, func(ctx context.Context) { vat.Go(ctx); s.work(ctx) })
	case "panic beside a timer":
		_, _ = self.After(0, s.work)
		vat.Go(ctx)
		time.Sleep(time.Millisecond)
		panic("on purpose")
	case "restart":
		go vat.Restart(context.Background(), self.Vat(), vat.Self[greeting.Greeter](ctx))
		s.work(ctx)
	}
	return "", err
}

func (s straggler) work(ctx context.Context) {
	select {
	case <-time.After(s.takes):
	case <-s.down:
	}
	if saved.Set(context.WithoutCancel(ctx), saved.Entry{Key: "late", Value: []byte("x")}) == nil {
		s.events <- "wrote"
	}
	s.events <- "returned"
}

func (s straggler) Shutdown() {
	s.events <- "shutdown"
	close(s.down)
}

// TestShutdownAfterOverdueWork deactivates an object whose timer or method outlasts StopTimeout. Shutdown must not run
// beside code that relies on having the object to itself, and that code must not write any more.
func TestShutdownAfterOverdueWork(t *testing.T) {
	inOrder := []string{"opened", "returned", "shutdown", "opened"}
	for _, c := range []struct {
		command string
		takes   time.Duration
		want    []string
	}{
		{"timer", 20 * time.Second, inOrder},
		{"panic beside a timer", 20 * time.Second, inOrder},
		{"restart", 20 * time.Second, inOrder},
		{"timer", time.Minute, []string{"opened", "opened", "shutdown", "returned", "shutdown"}}, // Calls don't wait forever.
		{"concurrent timer", time.Hour, []string{"opened", "shutdown", "returned", "opened"}},    // It waits for Shutdown.
	} {
		t.Run(c.command+" "+c.takes.String(), func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, nodes *nodetest.Simulation) {
				node, events := nodes.Start("host"), make(chan string, 20)
				kind := saved.KindOf("straggler", greeting.GreeterMethods, func(context.Context, roomapi.Recipe) (greeting.GreeterServer, error) {
					events <- "opened"
					return straggler{c.takes, make(chan struct{}), events}, nil
				})
				if _, err := saved.Serve(t.Context(), node, saved.ServeOptions{Idle: time.Second}, kind); err != nil {
					t.Fatal(err)
				}
				x := saved.At[greeting.Greeter](node, "straggler", "a")
				go x.Greet(t.Context(), c.command)
				time.Sleep(15 * time.Second)
				if _, err := x.Greet(t.Context(), ""); err != nil {
					t.Errorf("the next call = %v", err)
				}
				time.Sleep(time.Minute)
				var got []string
				for range min(len(events), len(c.want)) {
					got = append(got, <-events)
				}
				if !slices.Equal(got, c.want) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}
