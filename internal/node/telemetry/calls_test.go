package telemetry

import (
	"errors"
	"log/slog"
	"maps"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/core/capability/meter"
)

// TestMetricsOfVersions counts two methods with the same name but different ids as one.
func TestMetricsOfVersions(t *testing.T) {
	r, err := NewCalls("n", "n", nil, true, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	refused := map[capnp.Method]uint64{}
	for id := range uint64(2) {
		m := capnp.Method{InterfaceID: id + 1, InterfaceName: "store.capnp:Store", MethodName: "get"}
		r.meter.Method(&m).Count(meter.Client, 0, errors.New("refused"))
		refused[capnp.Method{InterfaceID: m.InterfaceID}] = 3
	}
	if got, want := r.refusals(refused), map[string]uint64{"store.capnp:Store.get": 6}; !maps.Equal(got, want) {
		t.Errorf("refusals(%v) = %v, want %v", refused, got, want)
	}
}
