package cluster

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/transport"
)

// admits checks the result of Admit with an ended context.
func admits(t *testing.T, a *Admission, id transport.VatID, want bool) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := a.Admit(ctx, id)
	if got := err == nil; got != want || !want && !errors.Is(err, ErrNotAdmitted) {
		t.Errorf("%s: %v", id.Short(), err)
	}
}

func TestAdmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bob, carol, dave := newTestIdentity("bob"), newTestIdentity("carol"), newTestIdentity("dave")
		a := NewAdmission(carol.id)
		admits(t, a, carol.id, true) // before there is a node
		admits(t, a, bob.id, false)
		n := listener(Config{})
		defer n.stop()
		a.follow(n)
		for i, p := range []testIdentity{bob, dave} {
			if err := n.dir.admit(p.says(string(p.id.Short()), loopback, 1), time.Now()); err != nil {
				t.Fatal(err)
			}
			if i == 0 {
				n.dir.join(p.says(string(p.id.Short()), loopback, 1), time.Now())
			}
		}
		admits(t, a, bob.id, true)
		admits(t, a, dave.id, false) // The directory has its announcement, but memberlist has not accepted it.
		admits(t, a, newTestIdentity("mallory").id, false)
		if got := a.Refused(); got != 3 {
			t.Errorf("%d refused, want 3", got)
		}
		// A vat that left is admitted for a while.
		n.dir.depart(string(bob.id.Short()), Left, time.Now())
		time.Sleep(NameHold - 1)
		admits(t, a, bob.id, true)
		time.Sleep(time.Nanosecond)
		admits(t, a, bob.id, false)
		a.Allow(bob.id)
		admits(t, a, bob.id, true)
		admits(t, a, carol.id, false)
	})
}

func TestAdmissionKnowsAddress(t *testing.T) {
	bob, at := newTestIdentity("bob"), netip.MustParseAddrPort("192.0.2.7:7946")
	a := NewAdmission()
	check := func(when string, want bool) {
		t.Helper()
		if got := a.KnowsAddress(at.Addr()); got != want {
			t.Errorf("KnowsAddress(%v) = %v %s, want %v", at.Addr(), got, when, want)
		}
	}
	check("before there is a node", false)
	n := listener(Config{})
	defer n.stop()
	a.follow(n)
	check("before bob has joined", false)
	n.dir.remember(bob.says("bob", at, 1), time.Now())
	n.dir.join(bob.says("bob", at, 1), time.Now())
	n.notifyLocked()
	check("while bob is alive", true)
	n.dir.depart("bob", Left, time.Now())
	n.notifyLocked()
	check("after bob has left", false)
}

// TestAdmissionWaits admits an unknown vat when the gossip or the list has it, and refuses it after admissionPatience.
func TestAdmissionWaits(t *testing.T) {
	bob := newTestIdentity("bob")
	for _, tt := range []struct {
		name string
		news func(*Admission, *Node)
	}{
		{"joins", func(_ *Admission, n *Node) {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.dir.remember(bob.says("bob", loopback, 1), time.Now())
			n.dir.join(bob.says("bob", loopback, 1), time.Now())
			n.notifyLocked()
		}},
		{"allowed", func(a *Admission, _ *Node) { a.Allow(bob.id) }},
		{"never", nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, began := NewAdmission(), time.Now()
				n := listener(Config{})
				defer n.stop()
				decided := make(chan error, 1)
				go func() { decided <- a.Admit(t.Context(), bob.id) }()
				time.Sleep(time.Second)
				a.follow(n)
				time.Sleep(time.Second)
				synctest.Wait()
				if tt.news != nil {
					tt.news(a, n)
				}
				err := <-decided
				if took := time.Since(began); tt.news != nil && (err != nil || took != 2*time.Second) ||
					tt.news == nil && (!errors.Is(err, ErrNotAdmitted) || took != admissionPatience) {
					t.Errorf("%v after %v", err, took)
				}
			})
		})
	}
}
