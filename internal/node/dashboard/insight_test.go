package dashboard

import (
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/threeparty"
	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
)

// TestInsightFlood asks for references without pause. The vat collects them far less often.
func TestInsightFlood(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	s := newScene(t, map[string]capnp.Client{"carol": capnp.Client(threeparty.NewCarol(nil))})
	held := s.vats["bob"].Bootstrap(t.Context(), idOf("carol"))
	defer held.Release()
	if err := held.Resolve(t.Context()); err != nil {
		t.Fatal(err)
	}
	looks := atomic.Int64{} // how often the only reference was read
	s.pages["carol"].cfg.IsOwn = func(capnp.Method) bool { looks.Add(1); return false }
	insight := s.insight(idOf("alice"), idOf("carol"))
	defer insight.Release()
	const questions = 1000
	for i := range questions {
		for i == 1 && s.pages["carol"].sample.Load() == nil { // The first question has started the sampler.
			time.Sleep(time.Millisecond)
		}
		if list, _, err := insight.References(t.Context()); err != nil || len(list) != 1 {
			t.Fatalf("References() = %v, %v, want that of bob", list, err)
		}
	}
	if n := looks.Load(); n == 0 || n > questions/2 {
		t.Errorf("the vat has looked for references %d times for %d questions", n, questions)
	}
}
