package names

import (
	"maps"

	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/transport"
)

// news is a message of a node about the names that it holds.
type news struct {
	epoch, version uint64
	complete       bool // the node holds no other names
	records        []Record
}

// news returns the news about some names, or about all.
func (t *table) news(names map[string]bool, all bool) news {
	n := news{epoch: t.epoch, version: t.version, complete: all}
	if all {
		for _, o := range t.own {
			if o.held {
				n.records = append(n.records, o.Record)
			}
		}
		return n
	}
	for name := range names {
		if o := t.own[name]; o != nil && o.held {
			n.records = append(n.records, o.Record)
		} else {
			n.records = append(n.records, Record{Name: name, Holder: t.self, Version: t.version})
		}
	}
	return n
}

// A conflict is a name that is held here and at another node.
type conflict struct {
	own    *ownName
	with   Record
	lost   bool // the other node keeps the name
	byHost bool // if lost: because its host is alive, and not because it has published the name earlier
	forged bool // the other node claims an impossible date, for the first time
}

// merge adds the news of another node, unless t already has newer news of that node. It returns the names that have
// changed, and the names that both nodes hold.
func (t *table) merge(from transport.VatID, n news, now uint64) (changed []string, conflicts []conflict, err error) {
	x := t.others[from]
	if x == nil || n.epoch < x.epoch || n.epoch == x.epoch && n.complete && n.version < x.completeAt {
		return nil, nil, nil
	}
	next, completeAt := t.combine(x, n)
	if len(next) > 2*MaxNames {
		return nil, nil, overloaded("%s has sent %d names, with those it has withdrawn: send complete news", t.display(from), len(next))
	}
	for name, r := range next {
		if x.records[name] != r {
			changed = append(changed, name)
		}
		t.witness(r.Stamp, now)
		if r.State == Live {
			t.supersede(r.Record)
		}
		if c, ok := t.conflictWith(x, r.Record); ok {
			conflicts = append(conflicts, c)
		}
	}
	for name := range x.records {
		if _, ok := next[name]; !ok {
			changed = append(changed, name)
		}
	}
	switch {
	case x.state == nodeJoined && n.complete:
		x.state = nodeKnown
	case x.state == nodeKnown && !n.complete && n.epoch != x.epoch:
		x.state = nodeJoined
	}
	x.epoch, x.completeAt, x.records = n.epoch, completeAt, next
	return changed, conflicts, nil
}

// combine applies n to the records of x. It returns the result, and the version of the latest complete news.
func (t *table) combine(x *otherNode, n news) (next map[string]knownRecord, completeAt uint64) {
	next = map[string]knownRecord{}
	if n.epoch == x.epoch {
		completeAt = x.completeAt
		next = maps.Clone(x.records)
		if n.complete {
			maps.DeleteFunc(next, func(_ string, r knownRecord) bool { return r.Version <= n.version })
		}
	}
	for _, r := range n.records {
		if r.Version <= next[r.Name].Version || !n.complete && r.Version <= completeAt {
			continue
		}
		known := x.records[r.Name]
		if n.epoch != x.epoch || known.State == Absent {
			t.learned++
			known.order = t.learned
		}
		next[r.Name] = knownRecord{r, known.order}
	}
	if n.complete {
		completeAt = n.version
	}
	return next, completeAt
}

// conflictWith compares a record of x with the name that this node holds. The older one wins. But x can only win if it
// may have published the name while this node could not refuse: otherwise its date is forged, or its clock is wrong.
func (t *table) conflictWith(x *otherNode, r Record) (conflict, bool) {
	o := t.own[r.Name]
	switch {
	case o == nil || r.State == Absent || o.isCompatible(r):
		return conflict{}, false
	case !o.held:
		o.beaten = t.taken(r).Error()
		return conflict{}, false
	}
	c := conflict{own: o, with: r, lost: r.before(o.Record), byHost: r.State != o.State}
	if c.lost && !x.contestable[r.Name] {
		c.lost, c.forged = false, !x.forged
		x.forged = true
	}
	if !c.lost {
		delete(x.contestable, r.Name)
	}
	return c, true
}

// accepted records that a node knows these names of ours. If the node has no record of its own for a name, it can no
// longer contest the name.
func (t *table) accepted(by transport.VatID, records []Record) {
	x := t.others[by]
	if x == nil {
		return
	}
	for _, r := range records {
		if x.records[r.Name].State == Absent {
			delete(x.contestable, r.Name)
		}
	}
}

// told returns n as a member is told it.
func (n news) told() directoryapi.News {
	says := directoryapi.News{Epoch: n.epoch, Version: n.version, Complete: n.complete, Entries: make([]directoryapi.Entry, len(n.records))}
	for i, r := range n.records {
		says.Entries[i] = r.entry()
	}
	return says
}

// newsFrom returns the news that a member tells. The holder of all entries is that member, whatever they say, because its
// session has proven its identity.
func newsFrom(member transport.VatID, says directoryapi.News) (news, error) {
	if len(says.Entries) > 2*MaxNames {
		return news{}, failed("news of %d names: at most %d are allowed", len(says.Entries), 2*MaxNames)
	}
	n := news{epoch: says.Epoch, version: says.Version, complete: says.Complete}
	for _, e := range says.Entries {
		r, err := recordFrom(member, e)
		if err != nil {
			return news{}, err
		}
		n.records = append(n.records, r)
	}
	return n, nil
}
