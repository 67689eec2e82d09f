package cluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
)

const maxDepartures = 64 // vats that have just left, in one full exchange; beyond: members that join later don't learn of the earliest

// A departure is a vat that has left, and was still running less than NameHold ago. memberlist doesn't tell new
// members about such vats, so each full exchange does. Otherwise, a node that starts during a rolling restart would take the
// stopping node for a stranger.
type departure struct {
	*announcement
	age time.Duration // since it was last known to be running
}

// departures returns the vats that have just left, the latest first.
func (d *directory) departures(now time.Time) (all []departure) {
	for _, v := range d.vats {
		switch e := v.entry; {
		case e == nil || e.state != Left:
		case e.id == d.self:
			all = append(all, departure{e.announcement, 0})
		case e.absence(now) < NameHold:
			all = append(all, departure{e.announcement, max(e.absence(now), time.Second)})
		}
	}
	slices.SortFunc(all, func(a, b departure) int { return cmp.Compare(a.age, b.age) })
	return all[:min(len(all), maxDepartures)]
}

// learnDeparture records that a vat that has left was still running. If this node has never seen it alive, it gets no name,
// and causes no event.
func (d *directory) learnDeparture(left departure, now time.Time) {
	known := d.vats[left.id]
	switch {
	case left.age >= NameHold, left.revision < oldestRevision, left.id.IsPlain() != d.self.IsPlain():
		return
	case known != nil && known.seq > left.seq:
		return
	case known != nil && known.entry != nil && known.entry.state == Left && known.entry.seq == left.seq && left.age == 0:
		known.entry.heard = now // Only the vat itself reports that age. Reports of others would keep renewing each other.
		return
	case known != nil && known.entry != nil && (known.entry.state == Alive || known.entry.seq == left.seq):
		return
	case left.verify() != nil, known == nil && !d.makeRoom():
		return
	}
	if earlier := d.member(left.id); earlier != nil {
		delete(d.names, earlier.name)
	}
	d.remember(left.announcement, now)
	d.vats[left.id].entry = &entry{announcement: left.announcement, state: Left, since: now.Add(-left.age), end: foundEnded}
}

// receiveDepartures wakes Admission, which may be waiting for one of these vats.
func (n *Node) receiveDepartures(all []departure) {
	n.update(func(now time.Time) []event {
		for _, left := range all {
			n.dir.learnDeparture(left, now)
		}
		return nil
	})
}

// stayInTouch runs from Leave until Close. Nobody gossips to a node that has left, so it contacts the members itself. They
// keep admitting it, and it learns of new ones.
func (n *Node) stayInTouch() {
	for clock.Sleep(n.closing, NameHold/6) && !n.hasLostName() {
		for _, address := range slices.Concat(n.others(), n.lost(n.cfg.Join)) {
			n.spawn(func() { n.contactOne([]string{address}, 0) })
		}
	}
}
