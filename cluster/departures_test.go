package cluster

import (
	"reflect"
	"testing"
	"time"
)

// Dave joins after Alice has left, and Erin joins with Dave as her only seed. Both admit Alice, who may still be finishing calls.
func TestLaterMembersKnowWhoLeft(t *testing.T) {
	alice, bob, carol := three(t, unprobed)
	if err := alice.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	bob.sees("leave " + string(alice.id))
	carol.sees("leave " + string(alice.id))
	contact := bob
	for _, name := range []string{"dave", "erin"} {
		cfg := configOf(name)
		cfg.Join, cfg.Admission = []string{contact.GossipAddr()}, NewAdmission()
		contact = start(t, cfg)
		admits(t, cfg.Admission, alice.id, true)
		if got := contact.NameOf(alice.id); got != "alice" {
			t.Errorf("%s: NameOf() = %q, want alice", name, got)
		}
		if _, isAlive := contact.Lookup("alice"); isAlive {
			t.Errorf("%s takes alice for alive", name)
		}
	}
}

// A node that has left gets no gossip, so it has to ask when a new member connects.
func TestLeaverAsksAboutNewMember(t *testing.T) {
	admission := NewAdmission()
	admission.Patience = NameHold / 8 // ends before the first round of stayInTouch
	alice, bob, _ := three(t, func(c *Config) {
		unprobed(c)
		c.Timing.PushPullInterval = time.Hour
		if c.Name == "alice" {
			c.Admission = admission
		}
	})
	if err := alice.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	cfg := configOf("dave")
	cfg.Join = []string{bob.GossipAddr()}
	if err := admission.Admit(t.Context(), start(t, cfg).id); err != nil {
		t.Error(err)
	}
}

func TestLearnDeparture(t *testing.T) {
	bob, now := newTestIdentity("bob"), time.Now()
	run := func(seq uint64) *announcement { return bob.says("bob", loopback, seq) }
	forged := run(2)
	forged.name = "eve"
	for name, c := range map[string]struct {
		joined     *announcement
		hasLeft    bool // an hour ago
		told       departure
		admittedTo time.Duration // from now
	}{
		"unknown":       {told: departure{run(2), 10 * time.Second}, admittedTo: NameHold - 10*time.Second},
		"forged":        {told: departure{forged, 0}},
		"long ago":      {told: departure{run(2), NameHold}},
		"a later run":   {joined: run(1), hasLeft: true, told: departure{run(2), 0}, admittedTo: NameHold},
		"the same run":  {joined: run(2), hasLeft: true, told: departure{run(2), time.Second}},
		"still running": {joined: run(2), hasLeft: true, told: departure{run(2), 0}, admittedTo: NameHold},
		"a former run":  {joined: run(3), hasLeft: true, told: departure{run(2), 0}},
		"alive for now": {joined: run(1), told: departure{run(2), 0}, admittedTo: time.Hour},
	} {
		d, before := newDirectory(newTestIdentity("alice").says("alice", loopback, 1), maxVats, now), now.Add(-time.Hour)
		if c.joined != nil {
			d.remember(c.joined, before)
			d.join(c.joined, before)
		}
		if c.hasLeft {
			d.depart("bob", Left, before)
		}
		d.learnDeparture(c.told, now)
		isAlive := c.joined != nil && !c.hasLeft
		if (d.live(bob.id) != nil) != isAlive || d.admissible(bob.id, now.Add(max(c.admittedTo-1, 0))) != (c.admittedTo > 0) ||
			d.admissible(bob.id, now.Add(c.admittedTo)) != isAlive {
			t.Errorf("%s: bob is %+v, and should be admitted for %v", name, d.vats[bob.id], c.admittedTo)
		}
	}
}

func TestDeparturesOnTheWire(t *testing.T) {
	m := &message{departures: []departure{{newTestIdentity("bob").says("bob", loopback, 1), 1500 * time.Millisecond}}}
	if got, err := decodeMessage(m.encode()); err != nil || !reflect.DeepEqual(got, m) {
		t.Errorf("decodeMessage() = %+v, %v, want %+v", got, err, m)
	}
}
