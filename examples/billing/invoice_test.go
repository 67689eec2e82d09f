package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
)

// TestNodeCrashes kills one of two nodes while 20 invoices come due. Each is charged exactly once.
func TestNodeCrashes(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		for _, name := range []string{"a", "b"} {
			sim.Deploy(name, func(ctx context.Context, node *vatwork.Node) error {
				_, err := saved.Serve(ctx, node, saved.ServeOptions{Shared: sim.Database(node)}, kinds...)
				return err
			})
		}
		ctx, b := t.Context(), sim.Node("b")
		for i := range uint32(20) {
			if err := invoices.At(b, fmt.Sprint(i)).Issue(ctx, "ada", 100, i); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second) // virtual time
		sim.Kill(sim.Node("a"))
		time.Sleep(time.Minute)
		if cents, err := accounts.At(b, "ada").Owed(ctx); cents != 2000 {
			t.Errorf("Owed() = %d, %v, want 2000", cents, err)
		}
		for row, err := range pending.Find(ctx, b, saved.Query{Equal: saved.IndexKey{"ada"}}) {
			t.Errorf("invoice %q is still pending: %v", row.Key, err)
		}
	})
}
