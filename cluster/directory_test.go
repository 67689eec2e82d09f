package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/transport"
)

// scene is the directory of alice, with a clock.
type scene struct {
	*testing.T
	dir *directory
	now time.Time
}

func newScene(t *testing.T, self *announcement, limit int) *scene {
	now := time.Unix(1000, 0)
	s := &scene{T: t, dir: newDirectory(self, limit, now), now: now}
	t.Cleanup(s.check)
	return s
}

// check checks the invariants of a directory.
func (s *scene) check() {
	s.Helper()
	for name, e := range s.dir.names {
		if v := s.dir.vats[e.id]; e.name != name || v == nil || v.entry != e {
			s.Errorf("name %s has an entry that no vat has", name)
		}
	}
	for id, v := range s.dir.vats {
		if v.entry != nil && (v.entry.id != id || v.entry.state == Alive && s.dir.names[v.entry.name] != v.entry) {
			s.Errorf("vat %s is alive, and has an entry that no name has", id.Short())
		}
		if v.entry != nil && v.seq < v.entry.seq {
			s.Errorf("vat %s: seq %d remembered, %d in the entry", id.Short(), v.seq, v.entry.seq)
		}
	}
	if len(s.dir.vats) > s.dir.limit {
		s.Errorf("%d vats, limit %d", len(s.dir.vats), s.dir.limit)
	}
}

// refused checks that the directory refuses a for the cause want.
func (s *scene) refused(a *announcement, want Cause) {
	s.Helper()
	var refusal *refusalError
	if err := s.dir.admit(a, s.now); !errors.As(err, &refusal) || refusal.Cause != want {
		s.Errorf("admit %s, seq %d: got %v, want %v", a.name, a.seq, err, want)
	}
	s.check()
}

// joins admits and joins a, and checks whether that was a change.
func (s *scene) joins(a *announcement, wantNews bool) {
	s.Helper()
	if err := s.dir.admit(a, s.now); err != nil {
		s.Errorf("admit %s, seq %d: %v", a.name, a.seq, err)
		return
	}
	events := s.dir.join(a, s.now)
	isRestart := slices.ContainsFunc(events, func(e event) bool { return e.isRestart })
	if news := slices.Contains(events, event{id: a.id, state: Alive}) && !isRestart; news != wantNews {
		s.Errorf("join %s, seq %d: events %+v, want news: %v", a.name, a.seq, events, wantNews)
	}
	s.check()
}

func (s *scene) departs(name string, state State, wantNews bool) {
	s.Helper()
	if news := s.dir.depart(name, state, s.now); news != wantNews || news && s.dir.names[name].state != state {
		s.Errorf("%s %s: news %v, want %v", name, state, news, wantNews)
	}
	s.check()
}

func (s *scene) at(id transport.VatID, want ...string) {
	s.Helper()
	e := s.dir.live(id)
	if e == nil || !slices.Equal(e.addresses, want) {
		s.Errorf("%s: got %+v, want it alive at %v", id.Short(), e, want)
	}
}

func (s *scene) gone(id transport.VatID) {
	s.Helper()
	if e := s.dir.live(id); e != nil {
		s.Errorf("%s is alive at %v", id.Short(), e.addresses)
	}
}

func (s *scene) pass(d time.Duration) { s.now = s.now.Add(d) }

func keyScene(t *testing.T) *scene {
	return newScene(t, newTestIdentity("alice").says("alice", loopback, 1), maxVats)
}

func TestDirectorySelf(t *testing.T) {
	s := newScene(t, newTestIdentity("alice").says("alice", loopback, 1, "tcp!a:1"), maxVats)
	s.at(newTestIdentity("alice").id, "tcp!a:1")
}

func TestDirectoryJoinAndDepart(t *testing.T) {
	s, bob := keyScene(t), newTestIdentity("bob")
	first := bob.says("bob", loopback, 5, "tcp!b:1")
	s.joins(first, true)
	s.joins(first, false)
	s.at(bob.id, "tcp!b:1")
	s.departs("bob", Failed, true)
	s.departs("bob", Failed, false)
	s.departs("bob", Left, false)
	s.gone(bob.id)
	// The member was reported by mistake: the same announcement counts again.
	s.joins(first, true)
	s.at(bob.id, "tcp!b:1")
	s.departs("nobody", Failed, false)
}

func TestDirectoryReplay(t *testing.T) {
	s, bob := keyScene(t), newTestIdentity("bob")
	s.joins(bob.says("bob", loopback, 5, "tcp!b:5"), true)
	s.refused(bob.says("bob", loopback, 4, "tcp!b:4"), causeStale)
	s.refused(bob.says("bob", loopback, 5, "tcp!b:other"), causeStale)
	s.refused(bob.says("bobby", loopback, 5, "tcp!b:5"), causeStale)
	s.at(bob.id, "tcp!b:5")
	s.joins(bob.says("bob", loopback, 6, "tcp!b:6"), false)
	s.refused(bob.says("bob", loopback, 5, "tcp!b:5"), causeStale)
	s.at(bob.id, "tcp!b:6")
	// Old announcements stay refused after the vat has left, and after its name is free.
	s.departs("bob", Left, true)
	s.pass(2 * NameHold)
	s.refused(bob.says("bob", loopback, 5, "tcp!b:5"), causeStale)
	s.gone(bob.id)
}

// TestDirectoryNewerRunRefused admits an announcement that memberlist then refuses, because of a conflict of
// gossip addresses. The old run stays until it fails.
func TestDirectoryNewerRunRefused(t *testing.T) {
	s, bob := keyScene(t), newTestIdentity("bob")
	s.joins(bob.says("bob", loopback, 5, "tcp!b:5"), true)
	if err := s.dir.admit(bob.says("bob", loopback, 6, "tcp!b:6"), s.now); err != nil {
		t.Fatal(err)
	}
	s.at(bob.id, "tcp!b:5")
	s.departs("bob", Failed, true)
	s.refused(bob.says("bob", loopback, 5, "tcp!b:5"), causeStale)
	s.joins(bob.says("bob", loopback, 6, "tcp!b:6"), true)
	s.at(bob.id, "tcp!b:6")
}

func TestDirectoryForgery(t *testing.T) {
	s, bob, mallory := keyScene(t), newTestIdentity("bob"), newTestIdentity("mallory")
	forged := bob.says("mallory", loopback, 9, "tcp!m:1")
	forged.signature = mallory.sign(forged.statement())
	s.refused(forged, causeForged)
	s.gone(bob.id)

	honest := bob.says("bob", loopback, 5, "tcp!b:5")
	s.joins(honest, true)
	// An announcement with a known number and statement still needs a valid signature.
	broken := *honest
	broken.signature = slices.Clone(honest.signature)
	broken.signature[3] ^= 1
	s.refused(&broken, causeForged)
	// A forged number does not lock the vat out.
	forged.seq = 1 << 63
	s.refused(forged, causeForged)
	s.joins(bob.says("bob", loopback, 6, "tcp!b:6"), false)
}

func TestDirectoryNamespaces(t *testing.T) {
	s := keyScene(t)
	s.refused(plainSays("plain:bob", "bob", 1), causeWrongNamespace)
	p := newScene(t, plainSays("plain:alice", "alice", 1), maxVats)
	p.refused(newTestIdentity("bob").says("bob", loopback, 1), causeWrongNamespace)
	p.joins(plainSays("plain:bob", "bob", 1), true)
	p.refused(plainSays("plain:bob", "bob", 0), causeStale)
	p.refused(plainSays("plain:mallory", "bob", 1), causeNameTaken)
	signed := plainSays("plain:carol", "carol", 1)
	signed.signature = []byte("proof")
	p.refused(signed, causeForged)
	// A plain vat cannot prove its name, and does not hold it.
	p.departs("bob", Failed, true)
	p.joins(plainSays("plain:mallory", "bob", 1), true)
}

func TestDirectoryNames(t *testing.T) {
	for _, state := range []State{Failed, Left} {
		t.Run(state.String(), func(t *testing.T) {
			s, bob, mallory := keyScene(t), newTestIdentity("bob"), newTestIdentity("mallory")
			s.joins(bob.says("bob", loopback, 5), true)
			s.refused(mallory.says("bob", loopback, 9), causeNameTaken)
			s.departs("bob", state, true)
			s.refused(mallory.says("bob", loopback, 9), causeNameTaken)
			s.pass(NameHold - 1)
			s.refused(mallory.says("bob", loopback, 9), causeNameTaken)
			s.pass(1)
			s.joins(mallory.says("bob", loopback, 9), true)
			s.refused(bob.says("bob", loopback, 6), causeNameTaken)
			s.joins(bob.says("robert", loopback, 7), true)
		})
	}
}

// TestDirectoryRename gives a vat a new name. The old name is free, and a failure reported for the old name
// changes nothing.
func TestDirectoryRename(t *testing.T) {
	s, bob := keyScene(t), newTestIdentity("bob")
	s.joins(bob.says("bob", loopback, 5, "tcp!b:5"), true)
	s.joins(bob.says("robert", loopback, 6, "tcp!b:6"), false)
	s.departs("bob", Failed, false)
	s.at(bob.id, "tcp!b:6")
	s.joins(newTestIdentity("other").says("bob", loopback, 1), true)
	s.departs("robert", Left, true)
	s.gone(bob.id)
}

func TestDirectoryFull(t *testing.T) {
	s := newScene(t, newTestIdentity("alice").says("alice", loopback, 1), 4)
	for i, name := range []string{"b", "c", "d"} {
		s.joins(newTestIdentity(name).says(name, loopback, uint64(i)), true)
		s.pass(time.Second)
	}
	e := newTestIdentity("e")
	s.refused(e.says("e", loopback, 1), causeFull)
	s.departs("c", Failed, true)
	s.pass(time.Second)
	s.departs("b", Left, true)
	s.pass(time.Second)
	// c has been gone for longest.
	s.joins(e.says("e", loopback, 1), true)
	if s.dir.vats[newTestIdentity("c").id] != nil || s.dir.vats[newTestIdentity("b").id] == nil {
		t.Error("forgot another than c")
	}
	s.at(newTestIdentity("d").id)
	// A vat that was admitted but has never joined gives up its place like a vat that is gone.
	if err := s.dir.admit(newTestIdentity("f").says("f", loopback, 1), s.now); err != nil {
		t.Fatal(err)
	}
	s.joins(newTestIdentity("g").says("g", loopback, 1), true)
	s.refused(newTestIdentity("h").says("h", loopback, 1), causeFull)
}

func TestDirectoryMembers(t *testing.T) {
	s := keyScene(t)
	for _, name := range []string{"dave", "bob", "carol"} {
		s.joins(newTestIdentity(name).says(name, loopback, 1, "tcp!"+name+":1"), true)
	}
	s.departs("carol", Left, true)
	var got []string
	for _, m := range s.dir.members(s.now) {
		got = append(got, fmt.Sprint(m.Name, " ", m.State, " ", m.Addresses, " ", m.ID == newTestIdentity(m.Name).id))
	}
	want := []string{
		"alice alive [] true", "bob alive [tcp!bob:1] true", "carol left [tcp!carol:1] true", "dave alive [tcp!dave:1] true",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	s.dir.members(s.now)[1].Addresses[0] = "changed"
	s.at(newTestIdentity("bob").id, "tcp!bob:1")
}
