package api

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

const featureAnswerReserve transport.Features = 1 << 20

// TestMarkerAtLimit has Alice's calls fill Limits.Questions just before a marker has to follow them. It must not be refused,
// which would break the reference, unless Bob is of an earlier release: he would end the session.
func TestMarkerAtLimit(t *testing.T) {
	const limit = 16
	for _, tt := range []struct {
		name        string
		alice, bob  vat.Limits
		bobLacks    transport.Features
		staysUsable bool
	}{
		{"equal limits", vat.Limits{Questions: limit, Answers: limit}, vat.Limits{Answers: limit}, 0, true},
		{"only Bob's Answers is low", vat.Limits{Questions: limit}, vat.Limits{Answers: limit}, 0, true},
		{"Bob is at his own limit", vat.Limits{Questions: 2 * limit}, vat.Limits{Questions: limit}, 0, true},
		{"Bob is older", vat.Limits{Questions: limit}, vat.Limits{Answers: limit}, featureAnswerReserve, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				ctx := w.Context()
				alice, bob := w.start("alice", limited(tt.alice)), w.start("bob", limited(tt.bob), withoutFeature(tt.bobLacks))
				carol := w.start("carol")
				carol.object.keep(carol.local.AddRef())
				bob.pointTo("carol")
				ofBob := alice.connected("bob")
				alice.connected("carol")

				w.link("carol", "alice").Hold()
				w.link("alice", "bob").Hold() // Bob must not answer the first Kept before the second is pipelined on it.
				kept, release := ofBob.Kept(ctx, nil)
				defer release()
				inner, release := kept.Probe().Kept(ctx, nil)
				defer release()
				result := inner.Probe()
				synctest.Wait()
				w.link("alice", "bob").Free()
				synctest.Wait()
				w.link("alice", "bob").Hold()
				var waits []func() error
				for range 3 * limit {
					waits = append(waits, noteAll(ctx, result, 1))
					synctest.Wait()
				}
				w.link("carol", "alice").Free() // Alice learns who answers the second Kept, but not who answers the notes.
				synctest.Wait()
				w.link("alice", "bob").Free()
				var last error
				for _, wait := range waits {
					last = wait()
				}
				if last == nil || !strings.Contains(last.Error(), "open calls to one peer: Limits.Questions") {
					w.Fatalf("the last call = %v, want it to be beyond the limit", last)
				}
				synctest.Wait()

				if err := noteAll(ctx, result, 1)(); tt.staysUsable && err != nil || !tt.staysUsable && !strings.Contains(fmt.Sprint(err), "Limits.Questions") {
					w.Errorf("a later call on the result = %v", err)
				}
				if err := noteAll(ctx, ofBob, 1)(); err != nil {
					w.Errorf("a later call on Bob's own object = %v", err)
				}
			})
		})
	}
}
