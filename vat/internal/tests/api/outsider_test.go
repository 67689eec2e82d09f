package api

import (
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// A register is a directory that knows some of the vats in a memory.
type register map[transport.VatID]bool

// Addresses implements vat.Directory.
func (r register) Addresses(id transport.VatID) []string {
	if !r[id] {
		return nil
	}
	return transport.NewMemory().Addresses(id)
}

// TestHandoffToOutsider passes an object of carol's to a vat that no directory knows, and that has no directory itself. This vat
// connects to carol, and can still call the object after the vats that passed it on are gone.
func TestHandoffToOutsider(t *testing.T) {
	members := register{id("alice"): true, id("bob"): true, id("carol"): true}
	join := func(cfg *vat.Config, _ *transport.Config) { cfg.Directory = members }
	for _, tt := range []struct {
		name string
		way  []string // the vats that pass the object on, in order
	}{
		{"from a vat that got it from its host", []string{"bob", "outsider"}},
		{"from a vat that was introduced itself", []string{"bob", "alice", "outsider"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				for _, name := range []string{"alice", "bob", "carol"} {
					w.start(name, join)
				}
				outsider := w.start("outsider", func(cfg *vat.Config, _ *transport.Config) { cfg.Directory = nil })
				p := w.at("carol").local.AddRef()
				from := w.at("carol")
				for _, name := range tt.way {
					to := w.at(name)
					peer := testapi.Probe(from.Bootstrap(w.Context(), to.ID(), to.Addrs()...))
					if err := keep(w.Context(), peer, p); err != nil {
						w.Fatalf("Keep() of %s = %v", name, err)
					}
					peer.Release()
					p.Release()
					p, from = to.object.kept(), to
				}
				defer p.Release()
				if err := note(w.Context(), p, 1); err != nil {
					w.Fatalf("Note() = %v", err)
				}
				synctest.Wait()
				if h := outsider.Handoffs(); h != (vat.Handoffs{Accepted: 1}) {
					w.Errorf("Handoffs() of the outsider = %+v, want one that was accepted", h)
				}
				w.at("alice").close()
				w.at("bob").close()
				if err := note(w.Context(), p, 2); err != nil {
					w.Errorf("Note() when alice and bob are gone = %v", err)
				}
				w.at("carol").object.wantNotes(w, 2)
			})
		})
	}
}

// TestHandoffBetweenOutsiders passes an object from a vat that no directory knows to a member, and from there to another such vat.
// The first vat has dialed the member, so the member knows the vat's address from its Hello.
func TestHandoffBetweenOutsiders(t *testing.T) {
	inWorld(t, func(w *world) {
		bob := w.start("bob", func(cfg *vat.Config, _ *transport.Config) { cfg.Directory = register{id("bob"): true} })
		alone := func(cfg *vat.Config, _ *transport.Config) { cfg.Directory = nil }
		host, guest := w.start("host", alone), w.start("guest", alone)
		reach := func(from *member) testapi.Probe {
			return testapi.Probe(from.Bootstrap(w.Context(), bob.ID(), bob.Addrs()...))
		}
		ofHost, ofGuest := reach(host), reach(guest)
		defer ofHost.Release()
		defer ofGuest.Release()
		if err := keep(w.Context(), ofHost, host.local); err != nil {
			w.Fatalf("Keep() of bob = %v", err)
		}
		kept, release := ofGuest.Kept(w.Context(), nil)
		defer release()
		results, err := kept.Struct()
		if err != nil {
			w.Fatalf("Kept() of bob = %v", err)
		}
		if err := note(w.Context(), results.Probe(), 1); err != nil {
			w.Fatalf("Note() = %v", err)
		}
		synctest.Wait()
		if h := guest.Handoffs(); h != (vat.Handoffs{Accepted: 1}) {
			w.Errorf("Handoffs() of the guest = %+v, want one that was accepted", h)
		}
		bob.close()
		if err := note(w.Context(), results.Probe(), 2); err != nil {
			w.Errorf("Note() when bob is gone = %v", err)
		}
		host.object.wantNotes(w, 2)
	})
}
