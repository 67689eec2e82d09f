package main

import (
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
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
