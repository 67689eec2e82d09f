package peers_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/session"
)

func TestCall(t *testing.T) {
	inWorld(t, func(w *world) {
		alice, _ := w.start("alice")
		w.start("bob")
		bob := alice.reach(id("bob"))
		defer bob.Release()
		echo(w.t, bob, "one")
		echo(w.t, bob, "two")
	})
}

// TestHandoff makes calls from Alice to an object of Carol's that Bob holds, before and after the
// handoff. All calls arrive in order. One of the three vats, or none, lacks the feature ownDialect.
func TestHandoff(t *testing.T) {
	for _, foreign := range []string{"", "alice", "bob", "carol"} {
		t.Run(foreign, func(t *testing.T) {
			inWorld(t, func(w *world) { handoff(w, foreign) })
		})
	}
}

func handoff(w *world, foreign string) {
	begin := func(name string) (*testVat, *probe) {
		cfg := transport.Config{Name: name}
		if name == foreign {
			cfg.Features = transport.AllFeatures &^ (1 << vatnet.Feature_ownDialect)
		}
		return w.startWith(name, cfg, func(l *session.Limits) { l.Idle = time.Minute })
	}
	alice, _ := begin("alice")
	bob, ofBob := begin("bob")
	carol, ofCarol := begin("carol")
	ofBob.keep(bob.reach(id("carol")))

	atBob := alice.reach(id("bob"))
	kept, release := atBob.Kept(w.t.Context(), nil)
	var waits []func()
	p := kept.Probe()
	for n := range uint32(10) {
		waits = append(waits, note(w.t, p, n))
	}
	r, err := kept.Struct()
	if err != nil {
		w.t.Fatal(err)
	}
	direct := r.Probe().AddRef()
	for n := range uint32(10) {
		waits = append(waits, note(w.t, direct, 10+n))
	}
	for _, wait := range waits {
		wait()
	}
	ofCarol.wantNotes(w.t, 20)
	synctest.Wait()
	if n := alice.sessions(); n != 2 {
		w.t.Errorf("alice has %d sessions, want 2: no handoff", n)
	}
	release()
	direct.Release()
	atBob.Release()
	ofBob.release()
	time.Sleep(10 * time.Minute)
	for name, v := range map[string]*testVat{"alice": alice, "bob": bob, "carol": carol} {
		if n := v.sessions(); n != 0 {
			w.t.Errorf("%s has %d sessions after all was released, want 0", name, n)
		}
	}
}
