package session

import (
	"fmt"
	"maps"
	"slices"
)

// A vatState is a state of one vat, with what the oracle needs to know about it.
type vatState struct {
	id int
	identity
	parent *vatState
	event  event // led here from parent
	live   *scriptedVat
	edges  []edge

	own                  []event
	arrived, waiting     []string
	outcomes             map[string]outcome
	unresolved, left     string
	isDone, hasDeadline  bool
	missesMessage        bool
	hasActed             bool
	needsBob, hasLostBob bool
}

// An identity tells the states of a vat apart.
type identity struct {
	print fingerprint

	// What waits for a connection is often known only to a function in Session.pending, where the fingerprint doesn't see
	// it. The state and the event that added the function stand in for it.
	pending       [maxVats]int
	pendingOrigin fingerprint
}

// identify returns the identity of v, which has handled e in the state parent.
func (s *search) identify(v *scriptedVat, parent *vatState, e event) identity {
	id := identity{print: s.prints.of(v)}
	hasGrown := false
	for i, peer := range v.peers {
		if peer.session != nil && parent != nil {
			id.pending[i] = len(peer.session.pending)
			hasGrown = hasGrown || id.pending[i] > parent.pending[i]
		}
	}
	if hasGrown {
		id.pendingOrigin = s.prints.of([]any{parent.identity, e})
	} else if id.pending != [maxVats]int{} {
		id.pendingOrigin = parent.pendingOrigin
	}
	return id
}

type edge struct {
	event event
	to    *vatState
	sent  []*packet
}

// advance lets a vat handle e, and queues what it sends.
func (s *search) advance(w *worldState, vat int, e event) {
	from := w.vats[vat]
	i := slices.IndexFunc(from.edges, func(x edge) bool { return x.event == e })
	if i < 0 {
		v := s.replay(from)
		v.handle(e)
		i, from.edges = len(from.edges), append(from.edges, edge{e, s.stateOf(v, from, e), s.intern(v.out)})
	}
	w.vats[vat] = from.edges[i].to
	for _, p := range from.edges[i].sent {
		if !w.queues[p.to][vat].isClosed {
			w.queues[vat][p.to] = w.queues[vat][p.to].push(p)
		}
	}
}

// replay returns a vat in the given state, which the caller may change.
func (s *search) replay(state *vatState) (v *scriptedVat) {
	switch {
	case state.live != nil:
		v, state.live = state.live, nil
	case state.parent == nil:
		v = newScriptedVat(s.plan, state.id)
	default:
		v = s.replay(state.parent)
		v.handle(state.event)
	}
	return v
}

// stateOf returns the state of v, which has handled e in the state parent.
func (s *search) stateOf(v *scriptedVat, parent *vatState, e event) *vatState {
	id := s.identify(v, parent, e)
	if known := s.locals[id]; known != nil && s.merge {
		s.merges = append(s.merges, vatState{identity: id, parent: parent, event: e})
		return known
	}
	state := &vatState{
		id: v.id, identity: id, parent: parent, event: e, own: v.ownEvents(),
		arrived: slices.Clone(v.arrived), waiting: slices.Sorted(maps.Keys(v.waiting)), outcomes: maps.Clone(v.outcomes),
		unresolved: v.unresolved(), isDone: v.isDone,
		hasActed: v.next == len(s.plan.steps[v.id]), needsBob: v.dependsOn(bob), hasLostBob: v.peers[bob].wasCut,
	}
	state.hasDeadline, state.missesMessage = v.deadlines()
	if v.isDone {
		state.left = v.leftovers()
	} else {
		state.live = v
	}
	s.locals[id] = state
	return state
}

// intern returns one pointer for all equal packets.
func (s *search) intern(packets []packet) (all []*packet) {
	for _, p := range packets {
		print := s.prints.of(p)
		if s.packets[print] == nil {
			s.packets[print] = &p
		}
		all = append(all, s.packets[print])
	}
	return all
}

// checkMerges checks that fingerprints miss nothing: on whichever way a vat has reached a state, each event must have the
// same effect there.
func (s *search) checkMerges() error {
	for _, way := range s.merges {
		state := s.locals[way.identity]
		for _, want := range state.edges {
			v := s.replay(&way)
			v.handle(want.event)
			if s.identify(v, state, want.event) != want.to.identity || !slices.Equal(s.intern(v.out), want.sent) {
				return fmt.Errorf("two states with one fingerprint differ after this step: %s", s.show(step{v.id, want.event, state}))
			}
		}
	}
	return nil
}
