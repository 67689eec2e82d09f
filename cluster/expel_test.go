package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/transport"
)

// refusesExpelled checks that w refuses id although it is on the list.
func refusesExpelled(t *testing.T, w *testNode, id transport.VatID) {
	t.Helper()
	a := NewAdmission(id)
	a.follow(w.Node)
	if err := a.Admit(t.Context(), id); !errors.Is(err, ErrExpelled) || !strings.Contains(err.Error(), "floods us") {
		t.Errorf("%s: Admit(%s) = %v, want ErrExpelled with the reason", w.name, id.Short(), err)
	}
}

func TestExpel(t *testing.T) {
	alice, bob, carol := three(t, unprobed)
	if err := alice.Expel(bob.id, "floods us"); err != nil {
		t.Fatal(err)
	}
	alice.sees("expelled " + string(bob.id))
	carol.sees("expelled " + string(bob.id))
	cfg := configOf("dave")
	unprobed(&cfg)
	cfg.Join = []string{carol.GossipAddr()}
	dave := start(t, cfg)
	dave.waits(alice.id, carol.id)
	alice.sees("join " + string(dave.id))
	carol.sees("join " + string(dave.id))
	dave.until("bob expelled", func() bool { return len(dave.Expelled()) == 1 })
	for _, w := range []*testNode{alice, carol, dave} {
		refusesExpelled(t, w, bob.id)
		if id, ok := w.Lookup("bob"); ok || w.Addresses(bob.id) != nil {
			t.Errorf("%s: Lookup(bob) = %s, %v at %v, want nothing", w.name, id.Short(), ok, w.Addresses(bob.id))
		}
		if got := w.Expelled(); len(got) != 1 || got[0].ID != bob.id || got[0].By != alice.id || got[0].Reason != "floods us" {
			t.Errorf("%s: Expelled() = %+v, want bob, by alice", w.name, got)
		}
	}
	if err := carol.Readmit(bob.id); err != nil {
		t.Fatal(err)
	}
	alice.sees("join " + string(bob.id))
	carol.sees("join " + string(bob.id))
	dave.waits(bob.id)
}

func TestExpelledVatStart(t *testing.T) {
	alice, bob := start(t, configOf("alice")), newTestIdentity("bob")
	if err := alice.Expel(bob.id, "floods us"); err != nil {
		t.Fatal(err)
	}
	cfg := configOf("bob")
	cfg.Join = []string{alice.GossipAddr()}
	n, err := Start(t.Context(), cfg)
	var refusal *refusalError
	if !errors.As(err, &refusal) || refusal.Cause != causeExpelled || !strings.Contains(err.Error(), "by alice: floods us") {
		t.Errorf("Start() = %v, %v, want a refusal that names alice and the reason", n, err)
	}
}

func TestExpelRefused(t *testing.T) {
	alice := start(t, configOf("alice"))
	for _, tt := range []struct {
		name string
		call func() error
		want string
	}{
		{"itself", func() error { return alice.Expel(alice.id, "") }, "cannot expel or readmit itself"},
		{"no id", func() error { return alice.Expel("bob", "") }, "vat id"},
		{"long reason", func() error { return alice.Expel(newTestIdentity("bob").id, strings.Repeat("x", 129)) }, "at most 128"},
		{"not expelled", func() error { return alice.Readmit(newTestIdentity("bob").id) }, "not expelled"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if err := tt.call(); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want an error with %q", err, tt.want)
			}
		})
	}
}

// decides returns a signed decision of p.
func (p testIdentity) decides(vat transport.VatID, readmitted bool, at time.Time) *decision {
	d := &decision{vat: vat, by: p.id, readmitted: readmitted, stamp: uint64(at.UnixNano()), reason: "why"}
	d.signature = p.sign(d.statement())
	return d
}

func TestDirectoryDecisions(t *testing.T) {
	bob, carol, mallory := newTestIdentity("bob"), newTestIdentity("carol"), newTestIdentity("mallory")
	start := time.Unix(1000, 0)
	forged := carol.decides(bob.id, false, start)
	forged.by = newTestIdentity("alice").id
	for _, tt := range []struct {
		name      string
		decisions []*decision
		news      bool   // whether the last decision changes anything
		err       string // part of the error for the last decision
		expelled  bool   // whether bob is expelled in the end
	}{
		{"expelled", []*decision{carol.decides(bob.id, false, start)}, true, "", true},
		{"twice", []*decision{carol.decides(bob.id, false, start), carol.decides(bob.id, false, start)}, false, "", true},
		{"readmitted", []*decision{carol.decides(bob.id, false, start), carol.decides(bob.id, true, start.Add(1))}, true, "", false},
		{"out of order", []*decision{carol.decides(bob.id, true, start.Add(1)), carol.decides(bob.id, false, start)}, false, "", false},
		{"by itself", []*decision{carol.decides(bob.id, false, start), bob.decides(bob.id, true, start.Add(1))}, false, "readmit itself", true},
		{"by an expelled vat", []*decision{carol.decides(mallory.id, false, start), mallory.decides(bob.id, false, start.Add(1))}, false, "itself expelled", false},
		{"forged", []*decision{forged}, false, "signature", false},
		{"by a clock of another time zone", []*decision{carol.decides(bob.id, false, start.Add(26*time.Hour))}, true, "", true},
		{"from the future", []*decision{carol.decides(bob.id, false, start.Add(2*maxClockAhead))}, false, "compare the clocks", false},
		{"plain", []*decision{{vat: bob.id, by: "plain:carol", stamp: 1}}, false, "ids like", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := keyScene(t)
			var news bool
			var err error
			for _, d := range tt.decisions {
				news, err = s.dir.decide(d, start)
			}
			if news != tt.news || (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
				t.Errorf("decide() = %v, %v, want %v, %q", news, err, tt.news, tt.err)
			}
			if got := s.dir.expelled(bob.id); got != tt.expelled {
				t.Errorf("expelled(bob) = %v, want %v", got, tt.expelled)
			}
		})
	}
}

func TestDirectoryDecisionsBounded(t *testing.T) {
	s, carol, now := keyScene(t), newTestIdentity("carol"), time.Unix(1000, 0)
	vat := func(i int) transport.VatID { return newTestIdentity(fmt.Sprint(i)).id }
	for i := range maxDecisions {
		if _, err := s.dir.decide(carol.decides(vat(i), i == 7, now.Add(time.Duration(i))), now); err != nil {
			t.Fatal(err)
		}
	}
	if news, err := s.dir.decide(carol.decides(vat(maxDecisions), false, now), now); !news || err != nil {
		t.Errorf("decide() = %v, %v, want room by forgetting the readmission", news, err)
	}
	if news, err := s.dir.decide(carol.decides(vat(maxDecisions+1), false, now), now); news || err == nil {
		t.Errorf("decide() = %v, %v, want an error", news, err)
	}
	if all := (&message{decisions: []*decision{carol.decides(vat(1), false, now)}}).encode(); len(all) > 512 {
		t.Errorf("a decision takes %d bytes, want one that fits into a gossip packet", len(all))
	}
}

func FuzzDecodeMessage(f *testing.F) {
	bob := newTestIdentity("bob")
	valid := (&message{
		decisions: []*decision{newTestIdentity("carol").decides(bob.id, false, time.Unix(1, 0))},
		copy:      bob.says("bob", loopback, 1, "tcp!a:1"),
	}).encode()
	f.Add(valid)
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMessage(b)
		if err == nil && len(m.decisions) > maxDecisions {
			t.Errorf("%d decisions, want at most %d", len(m.decisions), maxDecisions)
		}
	})
}
