package cluster

import (
	"cmp"
	"slices"
	"time"
)

const maxDepartures = 64 // vats that have just left, in one full exchange; beyond: members that join later don't learn of the earliest

// A departure is a vat that left less than NameHold ago, and may still be finishing its calls. memberlist doesn't tell new
// members about such vats, so each full exchange does. Otherwise, a node that starts during a rolling restart would take the
// stopping node for a stranger.
type departure struct {
	*announcement
	age time.Duration
}

// departures returns the vats that have just left, the latest first.
func (d *directory) departures(now time.Time) (all []departure) {
	for _, v := range d.vats {
		if e := v.entry; e != nil && e.state == Left && now.Sub(e.since) < NameHold {
			all = append(all, departure{e.announcement, now.Sub(e.since)})
		}
	}
	slices.SortFunc(all, func(a, b departure) int { return cmp.Compare(a.age, b.age) })
	return all[:min(len(all), maxDepartures)]
}

// learnDeparture records a run of a vat that this node has never seen alive. The vat gets no name, and causes no event.
func (d *directory) learnDeparture(left departure, now time.Time) {
	known := d.vats[left.id]
	switch {
	case left.age >= NameHold, left.id.IsPlain() != d.self.IsPlain():
		return
	case known != nil && known.seq > left.seq:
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
