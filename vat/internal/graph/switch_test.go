package graph

import (
	"errors"
	"slices"
	"testing"
)

// A message logs where it arrives.
type message struct {
	name string
	log  *[]string
}

func (m *message) Fail(err error) { *m.log = append(*m.log, m.name+" fails: "+err.Error()) }

func (m *message) WaitAt(*Reference) bool { return true }

// A place is a destination: an object, or a capability at a peer. It keeps the markers that are
// sent to it.
type place struct {
	name    string
	holds   Holds
	markers []*Embargo
	promise *Reference
}

func (p *place) Put(m Message) {
	x := m.(*message)
	*x.log = append(*x.log, x.name+" at "+p.name)
}
func (p *place) Hold() Destination    { p.holds++; return p }
func (p *place) Release()             { p.holds.Drop() }
func (p *place) Loopback(e *Embargo)  { p.markers = append(p.markers, e) }
func (p *place) Probe(e *Embargo)     { p.markers = append(p.markers, e) }
func (p *place) Promise() **Reference { return &p.promise }

// An entry is a destination that leads to a place.
type entry struct{ *place }

func (e entry) Next() Destination { return e.place }

// A contact leads to a place as soon as it is accepted.
type contact struct {
	at       *place
	embargo  bool
	accepted bool
}

func (c *contact) Release() {}
func (c *contact) Accept(r *Reference, embargo bool) {
	c.accepted, c.embargo = true, embargo
	r.MoveTo(c.at)
}

func TestSwitch(t *testing.T) {
	here := func(r *Reference, next *place) { r.SwitchHere(entry{next}) }
	answer := func(r *Reference, next *place) { r.SwitchToAnswer(next) }
	peer := func(r *Reference, next *place) { r.SwitchAtPeer(next) }
	tests := []struct {
		name    string
		used    bool
		to      func(r *Reference, next *place)
		markers int // that follow the first message
		want    []string
	}{
		{"unused, here", false, here, 0, []string{"second at new"}},
		{"used, here", true, here, 1, []string{"first at old", "marker", "second at new"}},
		{"unused, elsewhere", false, answer, 0, []string{"second at new"}},
		{"used, elsewhere", true, answer, 1, []string{"first at old", "marker", "second at new"}},
		{"unused, same peer", false, peer, 0, []string{"second at new"}},
		{"used, same peer", true, peer, 0, []string{"first at old", "second at new"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var log []string
			g := &Graph{}
			before, after := &place{name: "old", holds: 1}, &place{name: "new", holds: 1}
			r := g.NewAt(before)
			if tt.used {
				r.Put(&message{"first", &log})
			}
			tt.to(r, after)
			r.Put(&message{"second", &log})
			if len(before.markers) != tt.markers {
				t.Fatalf("the old route got %d markers, want %d", len(before.markers), tt.markers)
			}
			for _, e := range before.markers {
				log = append(log, "marker")
				e.Lift(nil)
			}
			if !slices.Equal(log, tt.want) {
				t.Errorf("messages arrive as %q, want %q", log, tt.want)
			}
			if r.Release(); before.holds != 0 {
				t.Errorf("the old route is held %d times, want 0", before.holds)
			}
		})
	}
}

func TestSwitchToThirdVat(t *testing.T) {
	for _, used := range []bool{false, true} {
		var log []string
		g := &Graph{}
		c := &contact{at: &place{name: "host", holds: 1}}
		r := g.NewAt(&place{name: "introducer", holds: 1})
		if used {
			r.Put(&message{"first", &log})
		}
		r.SwitchToContact(c, false)
		if c.accepted != used {
			t.Errorf("used %v: the contact is accepted %v, want %v", used, c.accepted, used)
		}
		r.Put(&message{"second", &log})
		if !c.accepted || c.embargo != used {
			t.Errorf("used %v: accepted %v with embargo %v, want true and %v", used, c.accepted, c.embargo, used)
		}
	}
}

func TestLostMarkerBreaksReference(t *testing.T) {
	var log []string
	g := &Graph{}
	before, after := &place{name: "old", holds: 1}, &place{name: "new"}
	r := g.NewAt(before)
	r.Put(&message{"first", &log})
	r.SwitchHere(entry{after})
	r.Put(&message{"second", &log})
	before.markers[0].Lift(errors.New("lost"))
	r.Put(&message{"third", &log})
	if want := []string{"first at old", "second fails: lost", "third fails: lost"}; !slices.Equal(log, want) {
		t.Errorf("messages arrive as %q, want %q", log, want)
	}
	if after.holds != 0 {
		t.Errorf("the new route is held %d times, want 0", after.holds)
	}
}

// TestLiftAfterPanic lifts an embargo again after its reference was abandoned, as the recovery from a panic does.
func TestLiftAfterPanic(t *testing.T) {
	var log []string
	g := &Graph{}
	before, after := &place{name: "old", holds: 1}, &place{name: "new", holds: 1}
	r := g.NewAt(before)
	r.Put(&message{"first", &log})
	r.SwitchHere(entry{after})
	before.markers[0].Lift(nil)
	wantRef, wantRoute, failure := r.holds, after.holds, errors.New("panic")
	r.Abandon(failure)
	before.markers[0].Lift(failure)
	if r.holds != wantRef || after.holds != wantRoute {
		t.Errorf("the reference has %d holds and its new route %d, want %d and %d", r.holds, after.holds, wantRef, wantRoute)
	}
}

func TestReferenceToItselfIsBroken(t *testing.T) {
	var log []string
	g := &Graph{}
	a, b := g.NewReference(nil), g.NewReference(nil)
	b.Become(a.Hold())
	a.Put(&message{"call", &log})
	a.Become(b.Hold())
	if want := []string{"call fails: " + ErrCycle.Error()}; !slices.Equal(log, want) {
		t.Errorf("messages arrive as %q, want %q", log, want)
	}
}

// A watcher sends a message to a reference that moves, while the reference still has earlier messages
// in its queue.
type watcher struct{ m Message }

func (w watcher) Moved(r *Reference) { r.Put(w.m) }

func TestWatcherDoesNotOvertakeQueue(t *testing.T) {
	var log []string
	g := &Graph{}
	r := g.NewReference(nil)
	r.Put(&message{"first", &log})
	r.Put(&message{"second", &log})
	r.Watch(watcher{&message{"third", &log}})
	r.Become(&place{name: "new", holds: 1})
	if want := []string{"first at new", "second at new", "third at new"}; !slices.Equal(log, want) {
		t.Errorf("messages arrive as %q, want %q", log, want)
	}
}
