package saved_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
)

// TestStopWithIdleReferences stops a node whose references have lost their host, as when all nodes stop at once. It doesn't keep
// looking for one, but its last calls still reach their objects.
func TestStopWithIdleReferences(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		if _, err := Serve(t.Context(), sim.Start("host"), ServeOptions{}, KindOf("room", chat.RoomMethods,
			func(_ context.Context, r chat.Recipe) (chat.RoomServer, error) {
				return &scriptedRoom{r, &stage{}}, nil
			})); err != nil {
			t.Fatal(err)
		}
		var lookups atomic.Int32
		var isBack atomic.Bool
		node := sim.Start("caller")
		guide := NewGuide(node.Vat(), func(ctx context.Context, name string) (storeapi.Host, error) {
			if lookups.Add(1); !isBack.Load() {
				return storeapi.Host{}, capnp.Disconnected("the host is stopping")
			}
			return vatwork.Lookup[storeapi.Host](ctx, node, name)
		})
		var rooms []chat.Room
		for i := range 10 {
			rooms = append(rooms, chat.Room{Ref: guide.At("room", fmt.Sprint(i))})
		}
		node.BeforeStop(func(ctx context.Context) {
			time.Sleep(time.Second)
			before := lookups.Load()
			time.Sleep(2 * time.Second)
			if n := lookups.Load() - before; n > 0 {
				t.Errorf("the stopping node has made %d lookups for idle references", n)
			}
			isBack.Store(true)
			for _, room := range rooms {
				if _, err := room.Say(ctx, "bye"); err != nil {
					t.Errorf("Say() = %v", err)
				}
			}
		})
		if err := node.Close(); err != nil || !isBack.Load() {
			t.Errorf("Close() = %v", err)
		}
	})
}
