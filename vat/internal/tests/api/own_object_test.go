package api

import (
	"testing"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// TestOwnObjectComesBack passes a server of go-capnp to other objects, and gets it back in results and parameters. It is the same
// as the program's own client.
func TestOwnObjectComesBack(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	inWorld(t, func(w *world) {
		alice, bob := w.at("alice"), w.at("bob")
		object, own := newProbe()
		spawned, local := alice.spawnProbe()
		defer local.Release()
		wantSame := func(how string, back testapi.Probe) {
			w.Helper()
			if !back.IsSame(own) {
				w.Errorf("%s: another client than the program's own", how)
			}
		}
		for name, by := range map[string]testapi.Probe{"this vat": local, "another vat": alice.connected("bob")} {
			answer, release := by.Pass(w.Context(), func(p testapi.Reference) error { return p.SetProbe(own.AddRef()) })
			early := answer.Probe()
			if r, err := answer.Struct(); err != nil {
				w.Errorf("Pass() = %v", err)
			} else {
				wantSame("results of "+name, r.Probe())
			}
			if err := early.Resolve(w.Context()); err != nil {
				w.Errorf("Resolve() = %v", err)
			}
			wantSame("early results of "+name, early)
			release()
			if err := keep(w.Context(), by, own); err != nil {
				w.Errorf("Keep() = %v", err)
			}
		}
		kept := spawned.kept()
		wantSame("parameters of this vat", kept)
		kept.Release()
		fromAlice := bob.object.kept()
		if err := keep(w.Context(), bob.connected("alice"), fromAlice); err != nil {
			w.Errorf("Keep() = %v", err)
		}
		fromAlice.Release()
		kept = alice.object.kept()
		wantSame("parameters of another vat", kept)
		kept.Release()

		for _, p := range []*probe{spawned, alice.object, bob.object} {
			p.keep(testapi.Probe{})
		}
		own.Release()
		receive(w, "shutdown of the object", object.shut)
	}, "alice", "bob")
}

// TestOwnObjectOutlivesVat calls an object that has come back, after its vat has closed, and passes it to another vat.
func TestOwnObjectOutlivesVat(t *testing.T) {
	inWorld(t, func(w *world) {
		object, own := newProbe()
		alice := w.at("alice")
		_, local := alice.spawnProbe()
		answer, release := local.Pass(w.Context(), func(p testapi.Reference) error { return p.SetProbe(own.AddRef()) })
		if _, err := answer.Struct(); err != nil {
			w.Errorf("Pass() = %v", err)
		}
		release()
		local.Release()
		alice.close()
		if err := note(w.Context(), own, 1); err != nil {
			w.Errorf("Note() after the vat has closed = %v", err)
		}
		if err := keep(w.Context(), w.at("bob").local, own); err != nil {
			w.Errorf("Keep() = %v", err)
		}
		_, other := w.at("bob").spawnProbe()
		defer other.Release()
		called, release := other.CallBack(w.Context(), func(p testapi.Probe_callBack_Params) error {
			p.SetN(2)
			return p.SetProbe(own.AddRef())
		})
		if _, err := called.Struct(); err != nil {
			w.Errorf("CallBack() by another vat = %v", err)
		}
		release()
		object.wantNotes(w, 2)
		w.at("bob").object.keep(testapi.Probe{})
		own.Release()
		receive(w, "shutdown of the object", object.shut)
	}, "alice", "bob")
}
