package node

import (
	"errors"
	"testing"
	"time"

	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
)

// TestEraseBeforeOpen reproduces a known fault in docs/exceptions.md: Erase misses a store whose node has restarted, but hasn't
// opened it yet. That node looks like one that no longer uses a store, for which Erase has to succeed.
func TestEraseBeforeOpen(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, host, node := t.Context(), sim.Start("host"), sim.Start("store")
		noError(t, serveRooms(ctx, host, "room", saved.ServeOptions{}, func() *room { return new(room) }))
		store := openLinks(t, node)
		uri, err := store.SaveKey(ctx, "room", "hall")
		noError(t, err)
		noError(t, errors.Join(store.Close(), node.Close()))
		if saved.Erase(ctx, host, "room", "hall") == nil {
			t.Fatal("Erase has succeeded while the store's node is down")
		}

		node = sim.Start("store")
		time.Sleep(5 * time.Second)
		noError(t, saved.Erase(ctx, host, "room", "hall"))
		openLinks(t, node)
		if _, err := saved.Restore[api.Receiver](ctx, host, uri); err != nil {
			t.Fatalf("Restore() = %v: if Erase now covers this store, remove the exception from the manual", err)
		}

		noError(t, saved.Erase(ctx, host, "room", "hall"))
		if _, err := saved.Restore[api.Receiver](ctx, host, uri); !errors.Is(err, saved.Gone) {
			t.Errorf("Restore() after another Erase = %v, want %v", err, saved.Gone)
		}
	})
}
