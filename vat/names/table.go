package names

import (
	"cmp"
	"maps"
	"slices"

	"github.com/vatwork/vatwork/transport"
)

// table has the names that this node holds and those of the other nodes, and decides which of two holders keeps a name.
// It has no clock and no lock: the registry passes the time, and does the locking.
//
// Invariants:
//   - Other nodes hear of a name in own only while it is held.
//   - version grows with each change of a name in own, and each record has the version of its last change.
//   - Older news of another node never replace newer ones.
type table struct {
	self    transport.VatID
	display func(transport.VatID) string // names a vat in errors
	epoch   uint64
	version uint64
	stamp   uint64 // the clock at the latest claim; never goes back
	learned uint64 // counts the records that were new to this node
	own     map[string]*ownName
	countOf map[transport.VatID]int // names in own, by publisher
	others  map[transport.VatID]*otherNode
}

// ownName is a name that this node holds or claims.
//
// States: claimed, until all members have been asked; held; ended.
type ownName struct {
	Record
	held   bool
	beaten string       // why another claim wins, or ""
	pub    *publication // nil while claimed

	firstVersion uint64 // tells its records from those of earlier publications
	backdates    int    // see maxBackdates
}

func newTable(self transport.VatID, epoch uint64) *table {
	return &table{
		self: self, display: transport.VatID.Short, epoch: epoch,
		own: map[string]*ownName{}, countOf: map[transport.VatID]int{}, others: map[transport.VatID]*otherNode{},
	}
}

// begin makes a claim. If publisher already has the name, begin only changes its role, and returns the held name.
func (t *table) begin(name string, publisher transport.VatID, role Role, now uint64) (*ownName, error) {
	wanted := Record{Name: name, State: Live, Holder: t.self, Publisher: publisher, Role: role}
	if wanted.isShared() && publisher != t.self && !t.isAlive(publisher) {
		// Otherwise any vat that may connect could take clients from the members of the group.
		return nil, failed("%s is not a member of the cluster, and only members can publish for a group", t.display(publisher))
	}
	if o := t.own[name]; o != nil {
		switch {
		case !o.held:
			return nil, failed("the name %q is being published by another", name)
		case o.Publisher != publisher:
			return nil, failed("the name %q belongs to %s, and only this publisher can replace it", name, t.display(o.Publisher))
		case o.isShared() != wanted.isShared():
			return nil, failed("the name %q is already published, and cannot join or leave a group: withdraw it first", name)
		}
		o.Role = role
		return o, nil
	}
	if r, ok := t.find(name); ok && t.others[r.Holder].isAlive() && !r.isCompatible(wanted) {
		return nil, t.taken(r)
	}
	if len(t.own) >= MaxNames {
		return nil, overloaded("this node holds %d names: MaxNames allows no more", MaxNames)
	}
	if publisher != t.self && t.countOf[publisher] >= MaxNamesEach {
		return nil, overloaded("%s has published %d names: MaxNamesEach allows no more", t.display(publisher), MaxNamesEach)
	}
	wanted.Stamp = t.stampAfterOthers(name, now)
	o := &ownName{Record: wanted}
	t.own[name] = o
	t.countOf[publisher]++
	for _, x := range t.others {
		x.contestable[name] = true
	}
	return o, nil
}

func (t *table) taken(r Record) error {
	held, advice := "held", "choose another one, or let all publish it for a group"
	if r.isShared() {
		held, advice = "that of a group, and held", "join the group, or choose another name"
	}
	return failed("the name %q is %s at node %s, published by %s: %s", r.Name, held, t.display(r.Holder), t.display(r.Publisher), advice)
}

// answerClaim answers the claim of another node. If the name is not free, it returns the reason.
//
// If this node claims the same name at the same time, the earlier claim wins. Each of the two nodes asks the other one
// before it holds the name, so at least one of them sees both claims here, and both come to the same result.
func (t *table) answerClaim(from transport.VatID, claim Record) (free bool, reason string) {
	name, stamp := claim.Name, claim.Stamp
	o := t.own[name]
	switch {
	case o == nil || o.isCompatible(claim):
		return true, ""
	case o.held:
		return false, t.taken(o.Record).Error()
	case cmp.Or(cmp.Compare(stamp, o.Stamp), cmp.Compare(from, t.self)) < 0:
		o.beaten = failed("the name %q is being published at node %s", name, t.display(from)).Error()
		return true, ""
	}
	return false, failed("the name %q is being published at node %s", name, t.display(t.self)).Error()
}

// approved records that a node has agreed to a claim.
func (t *table) approved(by transport.VatID, name string) {
	if x := t.others[by]; x != nil {
		delete(x.contestable, name)
	}
}

// establish turns a claim into a held name, unless another claim wins.
func (t *table) establish(o *ownName) error {
	if o.beaten != "" {
		t.end(o)
		return failed("%s", o.beaten)
	}
	o.held = true
	t.change(o)
	o.firstVersion = o.Version
	t.supersede(o.Record)
	return nil
}

// change gives a name the next version.
func (t *table) change(o *ownName) {
	t.version++
	o.Version = t.version
}

// end removes a name that was claimed or held.
func (t *table) end(o *ownName) {
	if t.own[o.Name] != o {
		return
	}
	t.version++
	delete(t.own, o.Name)
	if t.countOf[o.Publisher]--; t.countOf[o.Publisher] == 0 {
		delete(t.countOf, o.Publisher)
	}
	for _, x := range t.others {
		delete(x.contestable, o.Name)
	}
}

// find returns the record of a name. It prefers this node's own record, then live records, then the record that this
// node heard of first: as long as the first holder keeps the name, later holders are not believed.
func (t *table) find(name string) (Record, bool) {
	if o := t.own[name]; o != nil && o.held {
		return o.Record, true
	}
	var best knownRecord
	for _, x := range t.others {
		r, ok := x.records[name]
		if !ok || r.State == Absent || x.superseded[name] {
			continue
		}
		if r.Record = x.current(r.Record); best.State == Absent || r.preferred(best) {
			best = r
		}
	}
	return best.Record, best.State != Absent
}

// all returns the records of all names, ordered by name. A group has one for each member.
func (t *table) all() []Record {
	names := map[string]bool{}
	for name := range t.own {
		names[name] = true
	}
	for _, x := range t.others {
		for name := range x.records {
			names[name] = true
		}
	}
	all := make([]Record, 0, len(names))
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if r, ok := t.find(name); ok && r.isShared() {
			all = append(all, t.group(name)...)
		} else if ok {
			all = append(all, r)
		}
	}
	return all
}
