package narrow

import (
	"context"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// TestStopEndsRevocationOfLink stops bob while a method there waits for an orphan.
func TestStopEndsRevocationOfLink(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		_, revoke := w.orphanBehindLink(ctx)
		w.Heal()
		time.Sleep(5 * time.Second)
		revoked := start(revoke)
		w.stopQuickly(t, "bob")
		if <-revoked == nil {
			t.Error("the revocation has succeeded")
		}
	})
}

func (w *world) stopQuickly(t *testing.T, node string) {
	t.Helper()
	began := time.Now()
	if err := w.Node(node).Close(); err != nil || time.Since(began) > 3*time.Second {
		t.Errorf("the stop has taken %v: %v", time.Since(began), err)
	}
}

// TestStopEndsIdleRevocation stops dave while bob's revocation there only waits for time to pass.
func TestStopEndsIdleRevocation(t *testing.T) {
	for _, reason := range []string{"restart", "orphan"} {
		t.Run(reason, func(t *testing.T) {
			if reason != "restart" {
				longtests.Extra(t)
			}
			simulate(t, func(t *testing.T, ctx context.Context, w *world) {
				bob := w.Node("bob")
				check(vatwork.Publish(ctx, w.Node("dave"), "host", api.NewReceiver(forwarder{next: w.carolAt(ctx, "dave")})))
				x, grant, err := vat.Narrow(ctx, bob.Vat(), must(vatwork.Lookup[api.Receiver](ctx, bob, "host")))
				check(err)
				if reason == "restart" {
					w.Restart("dave")
				} else {
					w.orphan(ctx, x, "dave", time.Hour)
					w.Heal()
				}
				time.Sleep(5 * time.Second)
				revoked := start(func() error { return grant.Revoke(ctx) })
				w.stopQuickly(t, "dave")
				if err := <-revoked; !exc.IsType(err, exc.Disconnected) {
					t.Errorf("Revoke() = %v, want disconnected", err)
				}
			})
		})
	}
}
