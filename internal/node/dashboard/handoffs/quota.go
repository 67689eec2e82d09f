package handoffs

import "slices"

// This file applies the rule of limit to a vat's own chains. That happens for each handoff, so the counts are kept up to date.

// A quota counts a peer's chains of one class.
type quota struct {
	peer  string
	class class
	used  int
}

// A class has its own quotas, so that many chains of another one don't displace it.
type class uint8

const (
	onlyForwarded class = iota // Its forwarded calls may belong to another vat's handoff.
	successful
	troubled // It has a slow or failed handoff.
)

func (c *chain) class() class {
	isInTrouble := func(r *report) bool { return r.Err != "" || !r.Ended.IsZero() && r.Ended.Sub(r.Began) >= Slow }
	switch {
	case len(c.handoffs) == 0:
		return onlyForwarded
	case slices.ContainsFunc(c.handoffs, isInTrouble):
		return troubled
	}
	return successful
}

// keep adds a chain. Beyond MaxOwn, it evicts the oldest one among the largest quotas.
func (x *Log) keep(c *chain) {
	x.chains = append(x.chains, c)
	x.recount(c)
	if len(x.chains) <= MaxOwn {
		return
	}
	most := slices.MaxFunc(x.quotas, func(a, b *quota) int { return a.used - b.used }).used
	old := x.chains[slices.IndexFunc(x.chains, func(c *chain) bool { return c.quota.used == most })]
	x.remove(old)
	*old = chain{isEvicted: true}
}

// remove undoes keep, and forgets the chain's links.
func (x *Log) remove(c *chain) {
	x.uncount(c)
	for _, link := range c.links {
		delete(x.byLink, link)
	}
	i := slices.Index(x.chains, c)
	x.chains = slices.Delete(x.chains, i, i+1)
}

// recount moves c to the quota that it belongs to.
func (x *Log) recount(c *chain) {
	class := c.class()
	if c.quota != nil {
		if c.quota.class == class {
			return
		}
		x.uncount(c)
	}
	i := slices.IndexFunc(x.quotas, func(q *quota) bool { return q.class == class && q.peer == c.peer })
	if i < 0 {
		i, x.quotas = len(x.quotas), append(x.quotas, &quota{peer: c.peer, class: class})
	}
	c.quota = x.quotas[i]
	c.quota.used++
}

func (x *Log) uncount(c *chain) {
	c.quota.used--
	if c.quota.used == 0 {
		x.quotas = slices.DeleteFunc(x.quotas, func(q *quota) bool { return q == c.quota })
	}
	c.quota = nil
}
