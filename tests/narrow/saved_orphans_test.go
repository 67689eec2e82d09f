package narrow

import (
	"context"
	"testing"
	"time"

	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
)

// TestOrphanDelaysOnlyItsSavedReference loses a call through a saved reference to the object "a", or through one derived from that.
// Repeated revocations wait for the call if they may have covered it.
func TestOrphanDelaysOnlyItsSavedReference(t *testing.T) {
	for _, how := range []string{"original", "derived"} {
		t.Run(how, func(t *testing.T) {
			simulate(t, func(t *testing.T, ctx context.Context, w *world) {
				bob := w.Node("bob")
				f := forwarder{next: w.carolAt(ctx, "bob")}
				open := func(context.Context, api.Empty) (api.ReceiverServer, error) { return f, nil }
				must(saved.Serve(ctx, bob, saved.ServeOptions{}, saved.Implement(recorders, api.ReceiverMethods, open)))
				store := must(saved.Open(ctx, bob, saved.Options{}))
				defer store.Close()
				defer w.Heal()
				a, b := must(saved.SaveLink(ctx, bob, "recorder", "a")), must(saved.SaveLink(ctx, bob, "recorder", "b"))
				x := must(saved.Restore[api.Receiver](ctx, bob, a))
				used := a
				if how == "derived" {
					used = must(saved.Save(ctx, x))
					x = must(saved.Restore[api.Receiver](ctx, bob, used))
				}
				w.orphan(ctx, x, "bob", time.Hour)

				for i, uri := range []string{used, a, a} {
					if err := revokeBriefly(ctx, store, uri); err == nil {
						t.Errorf("revocation %d: %v, want a timeout", i, err)
					}
				}
				erase := func(key string) error {
					ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
					defer cancel()
					return saved.Erase(ctx, bob, "recorder", key)
				}
				if err := erase("b"); err != nil {
					t.Errorf("Erase(b): %v", err)
				}
				if erase("a") == nil {
					t.Error("Erase(a) has not waited for the lost call")
				}
				if err := revokeBriefly(ctx, store, b); err != nil {
					t.Errorf("repeated Revoke(b): %v", err)
				}
			})
		})
	}
}

// TestOrphanBehindChainDelaysOnlyItsChain loses a call through a reference that was derived in three steps, and has already been revoked.
func TestOrphanBehindChainDelaysOnlyItsChain(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		bob := w.Node("bob")
		f := forwarder{next: w.carolAt(ctx, "bob")}
		open := func(context.Context, api.Empty) (api.ReceiverServer, error) { return f, nil }
		must(saved.Serve(ctx, bob, saved.ServeOptions{}, saved.Implement(recorders, api.ReceiverMethods, open)))
		store := must(saved.Open(ctx, bob, saved.Options{}))
		defer store.Close()
		defer w.Heal()
		uri, unrelated := must(store.SaveKey(ctx, "recorder", "a")), must(store.SaveKey(ctx, "recorder", "b"))
		chain := []string{uri}
		for range 3 {
			uri = must(saved.Save(ctx, must(saved.Restore[api.Receiver](ctx, bob, uri))))
			chain = append(chain, uri)
		}
		w.orphan(ctx, must(saved.Restore[api.Receiver](ctx, bob, uri)), "bob", time.Hour)

		for _, i := range []int{3, 2, 1, 1, 0} {
			if err := revokeBriefly(ctx, store, chain[i]); err == nil {
				t.Errorf("Revoke(chain[%d]): %v, want a timeout", i, err)
			}
		}
		if err := revokeBriefly(ctx, store, unrelated); err != nil {
			t.Errorf("Revoke(unrelated): %v", err)
		}
	})
}

func revokeBriefly(ctx context.Context, store *saved.Store, uri string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return store.Revoke(ctx, uri)
}
