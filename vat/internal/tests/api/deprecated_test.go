package api

import (
	"context"
	"errors"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// TestRelaySetters sets relays up as programs did before RelayConfig.
func TestRelaySetters(t *testing.T) {
	inWorld(t, func(w *world) {
		alice := w.at("alice")
		object, target := alice.spawnProbe()
		defer target.Release()

		answered, relay := vat.NewRelay[testapi.Probe](alice.Vat)
		defer answered.Release()
		relay.Answer(testapi.Probe_TypeID, func() capnp.Client { return capnp.Client(target.AddRef()) })
		if err := note(w.Context(), answered, 1); err != nil {
			w.Errorf("Note() after Answer = %v", err)
		}

		distributed, relay := vat.NewRelay[testapi.Probe](alice.Vat)
		defer distributed.Release()
		bound, end := context.WithCancelCause(w.Context())
		relay.Distribute(func() capnp.Client { return capnp.Client(target) })
		relay.Bind(bound)
		if err := note(w.Context(), distributed, 2); err != nil {
			w.Errorf("Note() after Distribute = %v", err)
		}
		const over vat.ErrorCode = "over"
		end(over)
		if err := note(w.Context(), distributed, 3); !errors.Is(err, over) {
			w.Errorf("Note() after the context of Bind has ended = %v, want %v", err, over)
		}
		object.wantNotes(w, 2)
	}, "alice")
}
