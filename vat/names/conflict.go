package names

import "github.com/vatwork/vatwork/transport"

// This file settles a name that two nodes hold. Both compare the two records with Record.before, and the loser withdraws.
// Other members believe the holder that they heard of first, until it withdraws.
//
// A stamp can be wrong or forged. But a holder knows that a member published later if that member had already approved
// its claim, or acknowledged its record. The holder then backdates its own record to precede the member's, so that the
// two records still decide, and decide alike on both nodes.

// Honest nodes never backdate in a cycle, because they can't each have published after the other. One that lies could.
const maxBackdates = 16 // times that a holder backdates a name against impossible timestamps; beyond: it keeps the name without answering

// A conflict is a name that is held here and at another node.
type conflict struct {
	own  *ownName
	with Record

	lost       bool // the other node keeps the name
	backdated  bool // own has changed
	mustAnswer bool // the other node has to compare the records again
	forged     bool // the other node claims an impossible date, for the first time
}

// conflictWith compares a record of x with the name that this node holds. isNew says that the record has just changed.
// Only such records are answered, which bounds the messages even if x never gives way.
func (t *table) conflictWith(x *otherNode, r Record, isNew bool) (conflict, bool) {
	o := t.own[r.Name]
	switch {
	case o == nil || r.State == Absent || o.isCompatible(r):
		return conflict{}, false
	case !o.held:
		o.beaten = t.taken(r).Error()
		return conflict{}, false
	}
	c := conflict{own: o, with: r}
	switch {
	case !r.before(o.Record):
		c.mustAnswer = isNew
	case r.State != o.State || x.contestable[r.Name]:
		c.lost = true
	default:
		c.forged, x.forged = !x.forged, true
		if r.Stamp > 0 && o.backdates < maxBackdates {
			o.Stamp = r.Stamp - 1
			o.backdates++
			t.change(o)
			c.backdated = true
		}
	}
	return c, true
}

// stampAfterOthers returns a stamp for a new claim that follows all known records of its name, whatever the clocks say.
func (t *table) stampAfterOthers(name string, now uint64) uint64 {
	t.stamp = max(now, t.stamp+1)
	stamp := t.stamp
	for _, x := range t.others {
		stamp = max(stamp, x.records[name].Stamp+1) // An overflow has no effect.
	}
	return stamp
}

// accepted records that a node knows these records of ours. If the node has no record of its own for a name, it can no
// longer contest the name.
func (t *table) accepted(by transport.VatID, records []Record) {
	x := t.others[by]
	if x == nil {
		return
	}
	for _, r := range records {
		o := t.own[r.Name]
		isSamePublication := o != nil && o.held && r.Version >= o.firstVersion
		if isSamePublication && x.records[r.Name].State == Absent {
			delete(x.contestable, r.Name)
		}
	}
}

// settleLocked acts on a conflict. The caller must hold mu, and call the result after unlocking it.
func (r *Registry) settleLocked(c conflict) (finish func()) {
	name, holder := c.own.Name, r.display(c.with.Holder)
	switch {
	case c.lost:
		reason := "which published the name earlier"
		if c.with.State != c.own.State {
			reason = "whose host is alive"
		}
		return c.own.pub.endLocked("lost to " + r.display(c.with.Publisher) + ", " + reason + ", at node " + holder)
	case c.backdated:
		r.announceLocked(name)
	case c.mustAnswer:
		r.tellLocked(c.with.Holder, name)
		r.askLocked(c.with.Holder) // If it has given way, it can't contest the name again.
	}
	return func() {
		if c.forged {
			r.cfg.Logger.Error("member claims a name that it knew to be held here: keeping it; is the clock of the member wrong?",
				"name", name, "member", holder, "published", c.with.Published())
		}
	}
}
