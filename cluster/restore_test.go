package cluster

import (
	"errors"
	"testing"
	"time"
)

// An expulsion survives a restart of the whole cluster.
func TestDecisionsRestored(t *testing.T) {
	bob := newTestIdentity("bob")
	former := start(t, configOf("alice"))
	if err := former.Expel(bob.id, "floods us"); err != nil {
		t.Fatal(err)
	}
	saved := former.Decisions()
	if err := former.Close(); err != nil {
		t.Fatal(err)
	}
	cfg := configOf("alice")
	cfg.Decisions = saved
	refusesExpelled(t, start(t, cfg), bob.id)

	cfg.Decisions = []byte("bob")
	var bad *ConfigError
	if n, err := Start(t.Context(), cfg); !errors.As(err, &bad) || bad.Field != "Decisions" {
		t.Errorf("Start() with malformed Decisions = %v, %v, want *ConfigError", n, err)
	}
}

// A member that was about to be expelled could date a decision ahead. The others recorded that
// decision, and have to keep it.
func TestDecisionsRestoredOutOfOrder(t *testing.T) {
	bob, carol, mallory := newTestIdentity("bob"), newTestIdentity("carol"), newTestIdentity("mallory")
	now := time.Now()
	for _, tt := range []struct {
		name    string
		byCarol time.Time
	}{
		{"after the member was expelled", now.Add(time.Minute)},
		{"clock set back", now.Add(2 * maxClockAhead)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			saved := (&message{decisions: []*decision{
				bob.decides(carol.id, false, now), carol.decides(mallory.id, false, tt.byCarol),
			}}).encode()
			cfg := configOf("alice")
			cfg.Decisions = saved
			if got := start(t, cfg).Expelled(); len(got) != 2 {
				t.Errorf("Expelled() = %+v, want carol and mallory", got)
			}
		})
	}
}

// A new node hears at once that carol expelled mallory, and that bob expelled carol later.
func TestDecisionsOutOfOrder(t *testing.T) {
	bob, carol, mallory := newTestIdentity("bob"), newTestIdentity("carol"), newTestIdentity("mallory")
	now := time.Now()
	b := (&message{decisions: []*decision{
		bob.decides(carol.id, false, now), carol.decides(mallory.id, false, now.Add(-time.Minute)),
	}}).encode()
	alice := start(t, configOf("alice"))
	alice.receive(b)
	if got := alice.Expelled(); len(got) != 2 {
		t.Errorf("Expelled() = %+v, want carol and mallory", got)
	}
}
