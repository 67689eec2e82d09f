package api

import (
	"bytes"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// spawned is a probe that Spawn can make.
type spawned struct{ *probe }

func (spawned) Shutdown() {}

// spawnProbe spawns a probe in m. The caller must release it.
func (m *member) spawnProbe() (*probe, testapi.Probe) {
	m.world.Helper()
	p, unused := newProbe()
	unused.Release()
	receive(m.world, "shutdown of the server of go-capnp", p.shut)
	c, err := vat.Spawn[testapi.Probe](m.Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return spawned{p} })
	if err != nil {
		m.world.Fatal(err)
	}
	return p, c
}

// TestOrderOfDirectCalls lets goroutines call a promise that resolves to an object of the same vat. Earlier calls go
// through the loop, and later calls bypass it. Meanwhile, a peer calls the vat, too.
func TestOrderOfDirectCalls(t *testing.T) {
	for range longtests.Pick(10, 200) {
		inWorld(t, func(w *world) {
			bob := w.at("bob")
			p, c := bob.spawnProbe()
			promise, resolver := vat.NewPromise[testapi.Probe](bob.Vat)
			others := callFromMany(w, w.at("alice").connected("bob").AddRef())
			wait := callFromMany(w, promise)
			yield(300)
			resolver.Fulfill(c)
			wait()
			others()
			wantOrder(w, p.noted())
		}, "alice", "bob")
	}
}

// TestDirectResults uses the results of calls on an object of the same vat, before and after they arrive.
func TestDirectResults(t *testing.T) {
	inWorld(t, func(w *world) {
		target, to := newProbe()
		p, c := w.at("alice").spawnProbe()
		defer c.Release()
		p.keep(to)
		defer p.keep(testapi.Probe{})

		data := []byte("some data")
		echoed, release := c.Echo(w.Context(), func(p testapi.Content) error { return p.SetData(data) })
		defer release()
		r, err := echoed.Struct()
		if err != nil {
			w.Fatalf("Echo() = %v", err)
		}
		if got, err := r.Data(); err != nil || !bytes.Equal(got, data) {
			w.Errorf("Echo(%q) = %q, %v", data, got, err)
		}

		answer, release := c.Wait(w.Context(), nil)
		defer release()
		receive(w, "call of Wait", p.waiting)
		result := answer.Probe() // once: see package capnpbugs
		first, release := result.Note(w.Context(), ofNote(1))
		defer release()
		passed, release := c.Pass(w.Context(), func(p testapi.Reference) error {
			return p.SetProbe(result.AddRef()) // It is not there yet.
		})
		defer release()
		p.goOn <- struct{}{}
		if _, err := first.Struct(); err != nil {
			w.Errorf("Note() of a result = %v", err)
		}
		if err := note(w.Context(), result, 2); err != nil {
			w.Errorf("Note() of a result that is there = %v", err)
		}
		if err := note(w.Context(), passed.Probe(), 3); err != nil {
			w.Errorf("Note() of a result that was passed on = %v", err)
		}
		target.wantNotes(w, 3)

		// A result without capabilities returns directly. Calling it fails, and does not wait.
		none, release := c.Note(w.Context(), ofNote(1))
		defer release()
		if _, err := none.Struct(); err != nil {
			w.Errorf("Note() = %v", err)
		}
		if err := note(w.Context(), testapi.Probe(none.Future.Field(0, nil).Client()), 1); err == nil {
			w.Error("Note() of a result that is no capability = nil")
		}
	}, "alice")
}
