package nodetest_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// TestChaos checks that a chat room keeps each line exactly once, whatever fails.
func TestChaos(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		for _, name := range []string{"a", "b"} {
			sim.Deploy(name, func(ctx context.Context, node *vatwork.Node) error {
				_, err := saved.Serve(ctx, node, saved.ServeOptions{Shared: sim.Database(node)}, saved.Implement(rooms, roomapi.RoomMethods, openRoom))
				return err
			})
		}
		room := rooms.At(sim.Start("frontend"), "plans")
		var said []string
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := range 50 {
				said = append(said, fmt.Sprint("line ", i))
				say := func(ctx context.Context) (err error) { _, _, err = room.Say(ctx, said[i]); return err }
				if err := vat.RetryWithKey(t.Context(), say); err != nil {
					t.Error(err)
				}
				time.Sleep(200 * time.Millisecond)
			}
		}()
		sim.Chaos(10 * time.Second)
		<-done
		if lines, err := room.Read(t.Context(), 0); !slices.Equal(lines, said) {
			t.Errorf("the room has %q, %v, want %q", lines, err, said)
		}
	})
}
