package handoffs

import "slices"

// This file applies the rule of limit to a vat's own records. That happens for each handoff, so the counts are kept up to date.

// A quota counts a peer's records. Its slow and failed handoffs have their own quota, so that they are kept longer.
type quota struct {
	peer        string
	isInTrouble bool
	used        int
}

// keep adds a new, empty record. Beyond MaxOwn, it evicts the oldest one among the largest quotas.
func (x *Log) keep(r *ownRecord) {
	x.records, x.byNonce[r.Nonce] = append(x.records, r), r
	x.recount(r)
	if len(x.records) <= MaxOwn {
		return
	}
	most := slices.MaxFunc(x.quotas, func(a, b *quota) int { return a.used - b.used }).used
	i := slices.IndexFunc(x.records, func(r *ownRecord) bool { return r.quota.used == most })
	old := x.records[i]
	x.uncount(old)
	delete(x.byNonce, old.Nonce)
	x.records = slices.Delete(x.records, i, i+1)
	clear(old.Events) // r reuses the memory. Only copies of the events leave the log: see changed.
	r.Events, old.Events = old.Events[:0], nil
}

// recount moves r to the quota that it belongs to. It must follow each change of its error or its times.
func (x *Log) recount(r *ownRecord) {
	isInTrouble := r.Err != "" || !r.Ended.IsZero() && r.Ended.Sub(r.Began) >= Slow
	if r.quota != nil {
		if r.quota.isInTrouble == isInTrouble {
			return
		}
		x.uncount(r)
	}
	i := slices.IndexFunc(x.quotas, func(q *quota) bool { return q.isInTrouble == isInTrouble && q.peer == r.peer })
	if i < 0 {
		i, x.quotas = len(x.quotas), append(x.quotas, &quota{peer: r.peer, isInTrouble: isInTrouble})
	}
	r.quota = x.quotas[i]
	r.quota.used++
}

func (x *Log) uncount(r *ownRecord) {
	r.quota.used--
	if r.quota.used == 0 {
		x.quotas = slices.DeleteFunc(x.quotas, func(q *quota) bool { return q == r.quota })
	}
	r.quota = nil
}
