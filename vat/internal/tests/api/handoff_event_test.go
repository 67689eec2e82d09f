package api

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// TestOnHandoff hands an object of carol's to alice, and checks the event at alice. carol admits
// alice, or refuses her.
func TestOnHandoff(t *testing.T) {
	for _, tt := range []struct {
		name       string
		isAdmitted bool
	}{{"accepted", true}, {"refused", false}} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.start("carol", func(_ *vat.Config, ofNetwork *transport.Config) {
					ofNetwork.Admit = func(_ context.Context, peer transport.VatID) error {
						if peer == id("alice") && !tt.isAdmitted {
							return errors.New("not her")
						}
						return nil
					}
				})
				bob := w.start("bob")
				events := make(chan vat.HandoffEvent, 10)
				alice := w.start("alice", func(cfg *vat.Config, _ *transport.Config) {
					cfg.OnHandoff = func(e vat.HandoffEvent) { events <- e }
				})
				bob.object.keep(bob.connected("carol").AddRef())
				c := alice.kept("bob")
				defer c.Release()
				if err := note(vat.WithMetadata(w.Context(), "tenant", "7"), c, 1); err != nil {
					w.Errorf("Note() = %v", err)
				}
				synctest.Wait()
				if len(events) != 1 {
					w.Fatalf("there were %d events, want 1", len(events))
				}
				e := <-events
				if e.Host != id("carol") || e.Introducer != id("bob") || e.Began.IsZero() || e.At.Before(e.Began) ||
					(e.Err == nil) != tt.isAdmitted || e.IsBroken || e.IsForwarded || e.Metadata["tenant"] != "7" {
					w.Errorf("the event is %+v", e)
				}
			})
		})
	}
}

// TestOnHandoffOfForwardedCall gets an object of carol's from a call that bob has forwarded to her.
func TestOnHandoffOfForwardedCall(t *testing.T) {
	inWorld(t, func(w *world) {
		events := make(chan vat.HandoffEvent, 10)
		alice := w.start("alice", func(cfg *vat.Config, _ *transport.Config) {
			cfg.OnHandoff = func(e vat.HandoffEvent) { events <- e }
		})
		bob, carol := w.at("bob"), w.at("carol")
		carol.object.keep(carol.local.AddRef())
		bob.object.keep(bob.spawnTail(bob.connected("carol").AddRef()))
		tail := alice.kept("bob")
		defer tail.Release()
		_, release := tail.Kept(w.Context(), nil)
		defer release()
		if e := receive(w, "the event", events); !e.IsForwarded || e.Host != id("carol") || e.Introducer != id("bob") || e.Err != nil {
			w.Errorf("the event is %+v", e)
		}
	}, "bob", "carol")
}
