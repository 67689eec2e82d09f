package dashboard

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/vatwork/vatwork/transport"
)

// A split is a member that cannot reach others, although all of them are alive.
type split struct {
	Name string
	From []string
}

// A suspicion is that a member may be unable to reach another member, because it reports no answer from that member.
type suspicion struct {
	since time.Time // when it was first reported
	alive time.Time // the other member's first sign of life after that; zero: none yet
}

// A silent member may have failed, or paused for a moment. So a split is reported only after signs of life over a period of splitAfter. The
// latest sign may be as old as staleAfter. At most maxSplits are shown.
const (
	splitAfter = 1500 * time.Millisecond // two samples later
	staleAfter = 10 * time.Second
	maxSplits  = 5
)

// splits returns the members that cannot reach each other. Members of the most pairs come first.
func (p *Page) splits(pairs []pair) (all []split) {
	pairs = slices.Clone(pairs)
	for len(pairs) > 0 && len(all) < maxSplits {
		count := map[transport.VatID]int{}
		worst := pairs[0][0]
		for _, k := range pairs {
			for _, id := range k {
				if count[id]++; count[id] > count[worst] {
					worst = id
				}
			}
		}
		var from []string
		pairs = slices.DeleteFunc(pairs, func(k pair) bool {
			i := slices.Index(k[:], worst)
			if i >= 0 {
				from = append(from, p.called(k[1-i]))
			}
			return i >= 0
		})
		slices.Sort(from)
		all = append(all, split{p.called(worst), from})
	}
	return all
}

// suspicions has the members that others reported as silent at the latest look.
type suspicions map[pair]suspicion

// find returns the pairs of members where one says that the other does not answer, although the other answers a third one. It also returns the
// suspicions for the next look.
func (former suspicions) find(now time.Time, answers map[transport.VatID]memberInfo) (pairs []pair, next suspicions) {
	says := maps.Clone(answers)
	maps.DeleteFunc(says, func(_ transport.VatID, t memberInfo) bool {
		return t.latest == answerNone || t.isAsking && now.Sub(t.asked) > answersFor
	})
	heard := signsOfLife(says)
	next = suspicions{}
	for by, t := range says {
		for _, failed := range t.failed {
			id := transport.VatID(failed)
			k := pairOf(by, id)
			s, isKnown := former[k]
			if !isKnown {
				s.since = now
			}
			switch {
			case !heard[id].After(s.since) || now.Sub(heard[id]) > staleAfter:
				s.alive = time.Time{}
			case s.alive.IsZero():
				s.alive = heard[id]
			}
			if !s.alive.IsZero() && heard[id].Sub(s.alive) >= splitAfter && !slices.Contains(pairs, k) {
				pairs = append(pairs, k)
			}
			next[k] = s
		}
	}
	slices.SortFunc(pairs, func(a, b pair) int { return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1])) })
	return pairs, next
}

// signsOfLife returns when the members in says, or others that have sessions with them, have last heard from each vat.
func signsOfLife(says map[transport.VatID]memberInfo) map[transport.VatID]time.Time {
	heard := map[transport.VatID]time.Time{}
	hear := func(id transport.VatID, at time.Time) {
		if at.After(heard[id]) {
			heard[id] = at
		}
	}
	for by, t := range says {
		hear(by, t.heard)
		for _, s := range t.sessions {
			if s.HeardAgo > 0 {
				hear(transport.VatID(s.Peer), t.heard.Add(-duration(s.HeardAgo)))
			}
		}
	}
	return heard
}
