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

// merge adds the news of another node, unless t already has newer news of that node. It returns the names that have
// changed, and the names that both nodes hold.
func (t *table) merge(from transport.VatID, n news) (changed []string, conflicts []conflict, err error) {
	x := t.others[from]
	if x == nil || n.epoch < x.epoch || n.epoch == x.epoch && n.complete && n.version < x.completeAt {
		return nil, nil, nil
	}
	fresh, dropped := x.compare(n)
	if size := x.sizeWith(fresh) - len(dropped); size > 2*MaxNames {
		return nil, nil, overloaded("%s has sent %d names, with those it has withdrawn: send complete news", t.display(from), size)
	}
	switch {
	case x.state == nodeJoined && n.complete:
		x.state = nodeKnown
	case x.state == nodeKnown && !n.complete && n.epoch != x.epoch:
		x.state = nodeJoined
	}
	changed = append(t.store(x, n, fresh, dropped), dropped...)
	isNew := make(map[string]bool, len(changed))
	for _, name := range changed {
		isNew[name] = true
	}
	for _, told := range n.records {
		r, ok := x.records[told.Name]
		if !ok {
			continue
		}
		if r.State == Live {
			t.supersede(r.Record)
		}
		if c, ok := t.conflictWith(x, r.Record, isNew[r.Name]); ok {
			conflicts = append(conflicts, c)
		}
	}
	return changed, conflicts, nil
}

// compare returns the records of n that replace those of x, and the names of x that n outdates without a replacement.
// It looks at all records of x only if n is complete or of a new run, so that news of one name take constant time.
func (x *otherNode) compare(n news) (fresh map[string]Record, dropped []string) {
	isSameRun := n.epoch == x.epoch
	survives := func(r knownRecord) bool { return isSameRun && (!n.complete || r.Version > n.version) }
	fresh = map[string]Record{}
	for _, r := range n.records {
		known := x.records[r.Name]
		isOld := survives(known) && r.Version <= known.Version || isSameRun && !n.complete && r.Version <= x.completeAt
		if !isOld && r.Version > fresh[r.Name].Version {
			fresh[r.Name] = r
		}
	}
	if n.complete || !isSameRun {
		for name, known := range x.records {
			if _, ok := fresh[name]; !ok && !survives(known) {
				dropped = append(dropped, name)
			}
		}
	}
	return fresh, dropped
}

// sizeWith returns how many records x has if some are added or replaced.
func (x *otherNode) sizeWith(fresh map[string]Record) int {
	size := len(x.records)
	for name := range fresh {
		if _, ok := x.records[name]; !ok {
			size++
		}
	}
	return size
}

// store applies the results of compare to x. It returns the names in fresh whose records have changed.
func (t *table) store(x *otherNode, n news, fresh map[string]Record, dropped []string) (changed []string) {
	for name, r := range fresh {
		known := x.records[name]
		if n.epoch != x.epoch || known.State == Absent {
			t.learned++
			known.order = t.learned
		} else if known.Record == r {
			continue
		}
		x.records[name] = knownRecord{r, known.order}
		changed = append(changed, name)
	}
	for _, name := range dropped {
		delete(x.records, name)
	}
	if len(dropped) > len(x.records) {
		x.records = maps.Collect(maps.All(x.records)) // A map keeps the memory of deleted entries, and so does its clone.
	}
	if n.complete {
		x.completeAt = n.version
	} else if n.epoch != x.epoch {
		x.completeAt = 0
	}
	x.epoch = n.epoch
	return changed
}

// minWithdrawn is how many withdrawn names a member keeps in any case before it gets complete news.
const minWithdrawn = 64

// newsFor is like news, for the node x. x keeps a record of each withdrawn name until it gets complete news. So the
// news are complete when those records outnumber the held names, which takes constant time per name on average.
func (t *table) newsFor(x *otherNode, names map[string]bool, all bool) news {
	for name := range names {
		if t.own[name] == nil {
			x.withdrawn++
		}
	}
	if all = all || x.withdrawn > max(minWithdrawn, len(t.own)); all {
		x.withdrawn = 0
	}
	return t.news(names, all)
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
