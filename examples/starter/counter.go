package main

import (
	"context"

	"github.com/vatwork/vatwork/saved"
)

//go:generate go run github.com/vatwork/vatwork/cmd/vatgen counter.capnp

// counters is a kind of durable object, with one counter for each key.
var counters = saved.Declare[Counter, CounterState]("counter")

// A counter handles one call at a time, so it needs no mutex.
type counter struct{ CounterState }

// openCounter activates a counter with its stored state, which is zero for a new key.
func openCounter(_ context.Context, s CounterState) (CounterServer, error) { return &counter{s}, nil }

// Increment stores the new count. The caller's answer waits for the commit.
func (c *counter) Increment(ctx context.Context) (int32, error) {
	c.Count++
	return c.Count, saved.StartWrite(ctx, saved.Recipe(c.CounterState))
}
