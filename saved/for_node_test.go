package saved_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// A callerRoom answers with the name of its caller.
type callerRoom struct{ roomapi.RoomServer }

func (callerRoom) Say(ctx context.Context, _ string) (uint32, string, error) {
	return 0, vat.Caller(ctx).Name, nil
}

func callerRooms() *saved.PlainKind[roomapi.Recipe] {
	return saved.KindOf("room", roomapi.RoomMethods,
		func(context.Context, roomapi.Recipe) (roomapi.RoomServer, error) { return callerRoom{}, nil })
}

// TestCallerOfDurableObject calls a durable object from another node, whose name the method must see.
func TestCallerOfDurableObject(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		host, alice := sim.Start("host"), sim.Start("alice")
		if _, err := saved.Serve(t.Context(), host, saved.ServeOptions{}, callerRooms()); err != nil {
			t.Fatal(err)
		}
		if _, caller, err := saved.At[roomapi.Room](alice, "room", "plans").Say(t.Context(), ""); caller != "alice" {
			t.Errorf("the caller is %q, %v, want alice", caller, err)
		}
	})
}

// TestForNodeRefusesItsClients restores a reference that is bound to a node: from that node, and from a client whose
// calls the node passes on.
func TestForNodeRefusesItsClients(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, rooms := t.Context(), callerRooms()
		host, billing := sim.Start("host"), sim.Start("billing")
		store, err := saved.Open(ctx, host, saved.Options{}, rooms)
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		uri, err := rooms.Save(ctx, roomapi.Recipe{}, saved.For(billing.Vat().ID()))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := saved.Restore[roomapi.Room](ctx, billing, uri); err != nil {
			t.Errorf("Restore() by the node = %v", err)
		}

		parts := strings.Split(strings.TrimPrefix(uri, "vatwork:"), "/")
		if err := vatwork.Publish(ctx, billing, "store", vatwork.Find[storeapi.Store](billing, "saved/"+parts[0])); err != nil {
			t.Fatal(err)
		}
		secret, _ := base64.RawURLEncoding.DecodeString(parts[1])
		if err := vatwork.Find[storeapi.Store](sim.Dial("client"), "store").Restore(ctx, secret).Resolve(ctx); !strings.Contains(fmt.Sprint(err), "not for the vat") {
			t.Errorf("Restore() by the node's client = %v, want a refusal", err)
		}
	})
}
