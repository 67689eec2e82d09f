package dashboard

import (
	"fmt"
	"slices"
	"testing"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// TestChoose chooses the members to ask in a large cluster. The choice stays the same, and members that a visitor searches for join it.
func TestChoose(t *testing.T) {
	alive, sessions := map[transport.VatID]cluster.Member{}, []vat.Session{}
	for i := range 300 {
		n := fmt.Sprintf("node-%03d", i)
		alive[idOf(n)] = cluster.Member{Name: n}
		if i%30 == 0 {
			sessions = append(sessions, vat.Session{Peer: idOf(n)})
		}
	}
	s := newSampler(&Page{cfg: Config{ID: idOf("node-200x")}})
	choose := func(searches ...string) []transport.VatID {
		chosen := s.choose(alive, sessions, searches)
		for _, id := range chosen {
			s.answers[id] = memberInfo{latest: answerFull}
		}
		return chosen
	}
	first := choose()
	if len(first) != maxAsked || !slices.Contains(first, idOf("node-030")) || !slices.Contains(first, idOf("node-201")) {
		t.Errorf("the page asks %v, want %d, with those that have a session, and others that follow it", first, maxAsked)
	}
	for _, id := range first { // The page has connected to them.
		sessions = append(sessions, vat.Session{Peer: id})
	}
	second := choose("node-007")
	isNew := func(id transport.VatID) bool { return !slices.Contains(first, id) }
	if added := slices.DeleteFunc(slices.Clone(second), func(id transport.VatID) bool { return !isNew(id) }); len(second) != maxAsked || !slices.Equal(added, []transport.VatID{idOf("node-007")}) {
		t.Errorf("the page asks %v in addition, want node-007 alone", added)
	}
	if third := choose("node-007"); !slices.Equal(third, second) {
		t.Errorf("the page asks %v, want still %v", third, second)
	}
}
