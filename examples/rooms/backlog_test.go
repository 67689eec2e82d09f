package main

import (
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
)

// TestManyRemindersAreDue checks that all reminders fire, even if more are due than one write can store.
func TestManyRemindersAreDue(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		const n = saved.MaxEntries + 1
		ctx, node, at := t.Context(), sim.Start("host"), time.Now().Add(time.Minute)
		fixture.Must(saved.Serve(ctx, node, saved.ServeOptions{Shared: sim.Database(node)}, saved.Implement(rooms, roomapi.RoomMethods, openRoom)))
		plans := rooms.At(node, "plans")
		for range n {
			fixture.Check(t, plans.Remind(ctx, "x", time.Until(at).Seconds()))
		}
		time.Sleep(2 * time.Minute)
		if number, _, err := plans.Say(ctx, "last"); number != n+1 || err != nil {
			t.Errorf("the room has %d lines, %v, want %d", number, err, n+1)
		}
	})
}
