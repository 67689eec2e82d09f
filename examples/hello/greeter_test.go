package main

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

func TestGreet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got, err := connect(t, greeter{}).Greet(t.Context(), "Alice"); err != nil || got != "Hello, Alice!" {
			t.Errorf("Greet(Alice) = %q, %v, want %q", got, err, "Hello, Alice!")
		}
	})
}

// TestGreetTimeout hits a one-hour timeout instantly. When all goroutines are blocked, synctest moves
// its clock forward.
func TestGreetTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if _, err := connect(t, silent{}).Greet(ctx, ""); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Greet() of a silent server = %v, want %v", err, context.DeadlineExceeded)
		}
	})
}

// silent serves the interface Greeter and never answers.
type silent struct{}

func (silent) Greet(ctx context.Context, _ string) (string, error) {
	<-ctx.Done() // until the caller gives up
	return "", ctx.Err()
}

// connect starts two vats: one serves object, and the other holds the returned reference to it. Both
// end with the test.
func connect(t *testing.T, object greeting.GreeterServer) greeting.Greeter {
	t.Cleanup(func() { time.Sleep(time.Second) }) // a timer of protoactor outlives the vats
	memory := transport.NewMemory()               // the network, and the directory of its vats
	start := func(name string, cfg vat.Config) *vat.Vat {
		network, err := memory.Vat(name, transport.Config{})
		if err != nil {
			t.Fatal(err)
		}
		cfg.Network, cfg.Directory = network, memory
		v, err := vat.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { v.Close() })
		return v
	}
	server := start("server", vat.Config{Offer: greeting.NewGreeter(object)})
	client := start("client", vat.Config{})
	return vat.Bootstrap[greeting.Greeter](t.Context(), client, server.ID())
}
