package api

import (
	"maps"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// TestRefused makes a call that a limit of its object refuses, and one that a limit of the vat
// refuses. Vat.Refused counts both.
func TestRefused(t *testing.T) {
	inWorld(t, func(w *world) {
		bob := w.start("bob", func(cfg *vat.Config, _ *transport.Config) { cfg.Limits.Calls = 2 })
		object, unused := newProbe()
		unused.Release()
		x, err := vat.Spawn[testapi.Probe](bob.Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return instance{object} },
			vat.Admitting(actors.Admission{Calls: 1}))
		if err != nil {
			w.Fatal(err)
		}
		bob.object.keep(x)
		c := w.start("alice").kept("bob")
		defer c.Release()
		_, release := c.Wait(w.Context(), nil)
		defer release()
		w.wantError("Note() of a busy object", note(w.Context(), c, 1), exc.Overloaded, "Admission")
		atBob := w.at("alice").connected("bob")
		_, release = atBob.Wait(w.Context(), nil)
		defer release()
		synctest.Wait()
		w.wantError("Note() of a busy vat", note(w.Context(), atBob, 1), exc.Overloaded, "Limits.Calls")
		want := map[capnp.Method]uint64{{InterfaceID: testapi.Probe_TypeID, MethodID: 0}: 2}
		if got := bob.Refused(); !maps.Equal(got, want) {
			w.Errorf("Refused() = %v, want %v", got, want)
		}
	})
}
