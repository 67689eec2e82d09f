package main

import (
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
)

// TestRemind advances the clock by a day without waiting.
func TestRemind(t *testing.T) {
	nodes := nodetest.New(t)
	node := nodes.Start("host")
	if _, err := saved.Serve(t.Context(), node, saved.ServeOptions{}, saved.Implement(rooms, roomapi.RoomMethods, openRoom)); err != nil {
		t.Fatal(err)
	}
	plans := rooms.At(node, "plans")
	if err := plans.Remind(t.Context(), "call Bob", (24 * time.Hour).Seconds()); err != nil {
		t.Fatal(err)
	}
	nodes.Advance(24 * time.Hour)
	if lines, err := plans.Read(t.Context(), 0); !slices.Equal(lines, []string{"reminder: call Bob"}) || err != nil {
		t.Errorf("Read() after a day = %q, %v", lines, err)
	}
}
