package main

import (
	"errors"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

func TestBobCrashes(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		sim.Deploy("carol", carol)
		sim.Deploy("bob", bob)
		c := vatwork.Find[Broker](sim.Start("alice"), "broker").Counter(t.Context()) // doesn't wait
		_, _ = c.Add(t.Context(), 1)                                                 // pipelined through Bob
		_ = c.Resolve(t.Context())                                                   // waits for the handoff
		sim.Kill(sim.Node("bob"))
		if total, err := c.Add(t.Context(), 1); total != 2 { // goes straight to Carol
			t.Errorf("Add() = %d, %v, want 2", total, err)
		}
	})
}

// TestPanic expects that a panic fails one call, and that the same reference then reaches a new counter.
func TestPanic(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		sim.Deploy("carol", carol)
		sim.Deploy("bob", bob)
		c := vatwork.Find[Broker](sim.Start("alice"), "broker").Counter(t.Context())
		if total, err := c.Add(t.Context(), 5); total != 5 {
			t.Errorf("Add(5) = %d, %v, want 5", total, err)
		}
		if _, err := c.Add(t.Context(), -1); !errors.Is(err, vat.Panicked) {
			t.Errorf("Add(-1) = %v, want a panic", err)
		}
		if total, err := c.Add(t.Context(), 1); total != 1 {
			t.Errorf("after the panic, Add(1) = %d, %v, want 1", total, err)
		}
	})
}
