package dashboard

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
)

// objectsData is the data of the page with the cluster's durable objects.
type objectsData struct {
	Search              string
	Found               []foundObject
	HasMoreKinds        bool // than the search has tried
	Unserved            []unservedKind
	Stores              []*storeSection
	Messages, Reminders []stuckRow
	Missing             []string // nodes whose messages and reminders may be missing
}

// An unservedKind is a kind whose nodes are all gone.
type unservedKind struct{ Name, Why string }

// A storeSection is a group of nodes that share their objects: those with a kind in common.
type storeSection struct {
	Kinds     []string
	Nodes     []hostRow
	MoreNodes int
	Shards    []shardCell // empty if no node has reported them
	Unowned   int
	Outages   []outage

	hosts []transport.VatID
}

// An outage is a database error that some nodes have in common.
type outage struct {
	Nodes []string
	Err   string
}

// A hostRow is a node that serves durable objects, or still owns shards.
type hostRow struct {
	ID     transport.VatID
	Name   string
	Color  int
	Shards int
	Status *insightapi.ObjectStatus // nil if unknown
	Why    string                   // why Status is unknown
}

// Overdue returns the age of the node's oldest overdue reminder, or 0.
func (h hostRow) Overdue() time.Duration {
	if len(h.Status.Reminders) == 0 {
		return 0
	}
	return time.Duration(h.Status.Reminders[0].Age)
}

// A shardCell is a square in the picture of a store's shards.
type shardCell struct {
	X, Y  int
	Owner *hostRow // nil if it has none
}

// A stuckRow is a message or a reminder.
type stuckRow struct {
	insightapi.StuckWork
	Node string
}

// For returns how long ago it was sent or due.
func (r stuckRow) For() time.Duration { return time.Duration(r.Age) }

const (
	shardsPerLine = 64
	nodeColors    = 8 // see page.css
)

func (p *Page) objectsView(r *http.Request) any {
	latest, d := p.latest(), objectsData{Search: r.FormValue("find")}
	d.Stores, d.Unserved = storesOf(latest.kinds())
	for _, s := range d.Stores {
		for _, id := range s.hosts {
			s.Nodes = append(s.Nodes, p.hostRow(latest, id))
		}
		p.addShards(s)
		for _, h := range s.Nodes {
			d.addNode(s, h)
		}
		s.Nodes, s.MoreNodes = first(s.Nodes, maxMemberRows)
	}
	if d.Search != "" {
		d.Found, d.HasMoreKinds = p.findObjects(d.Stores, d.Search)
	}
	for _, rows := range []*[]stuckRow{&d.Messages, &d.Reminders} {
		slices.SortStableFunc(*rows, func(a, b stuckRow) int { return cmp.Compare(a.Since, b.Since) })
		*rows, _ = first(*rows, insightapi.MaxStuck)
	}
	return d
}

// kindRecords returns the registry's records of the nodes that serve each kind, with the kind as their Name.
func (p *Page) kindRecords() (all []names.Record) {
	ctx, cancel := context.WithTimeout(p.ctx, 200*time.Millisecond) // The registry would wait for members that it hasn't heard from.
	defer cancel()
	for _, r := range p.cfg.Names(ctx) {
		if kind, isKind := strings.CutPrefix(r.Name, storeapi.GroupName("")); isKind {
			r.Name = kind
			all = append(all, r)
		}
	}
	return all
}

// storesOf groups the kinds by their nodes. During a rolling upgrade, the nodes of one store serve different sets of kinds.
func storesOf(kinds []names.Record) (stores []*storeSection, unserved []unservedKind) {
	why := map[string]string{}
	for _, r := range kinds {
		if r.State != names.Live {
			why[r.Name] = r.Why
			continue
		}
		joined := &storeSection{Kinds: []string{r.Name}, hosts: []transport.VatID{r.Holder}}
		stores = slices.DeleteFunc(stores, func(s *storeSection) bool {
			isSame := slices.Contains(s.Kinds, r.Name) || slices.Contains(s.hosts, r.Holder)
			if isSame {
				joined.Kinds, joined.hosts = union(joined.Kinds, s.Kinds), union(joined.hosts, s.hosts)
			}
			return isSame
		})
		stores = append(stores, joined)
	}
	slices.SortFunc(stores, func(a, b *storeSection) int { return slices.Compare(a.Kinds, b.Kinds) })
	for _, kind := range slices.Sorted(maps.Keys(why)) {
		if !slices.ContainsFunc(stores, func(s *storeSection) bool { return slices.Contains(s.Kinds, kind) }) {
			unserved = append(unserved, unservedKind{kind, why[kind]})
		}
	}
	return stores, unserved
}

func union[T cmp.Ordered](a, b []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// ownObjects returns the status of this node's durable objects.
func (p *Page) ownObjects() insightapi.ObjectStatus {
	if source := kernel.Attached[insightapi.StatusSource](p.vat).Load(); source != nil {
		return (*source).ObjectStatus()
	}
	return insightapi.ObjectStatus{}
}

func (p *Page) hostRow(latest *sample, id transport.VatID) hostRow {
	h := hostRow{ID: id, Name: p.called(id)}
	told, isAsked := latest.answers[id]
	switch {
	case id == p.cfg.ID:
		h.Status = new(latest.objects())
	case told.latest == answerSilent:
		h.Why = "shares no details"
	case told.latest == answerFull && told.objects != nil && time.Since(told.heard) < statusFor:
		h.Status = told.objects
	case isAsked:
		h.Why = "not responding"
	default:
		h.Why = "not queried"
	}
	if h.Status != nil && len(h.Status.Shards) != storeapi.Slots {
		h.Status, h.Why = nil, "has stopped serving"
	}
	return h
}

// statusFor is how long a member's answer is shown while the next one is pending.
const statusFor = 5 * time.Second

// addShards adds the shards' owners, as reported by the node that is most up to date. It also adds owners that are gone or stopping
// to the nodes, and sorts those.
func (p *Page) addShards(s *storeSection) {
	var best *insightapi.ObjectStatus
	for _, h := range s.Nodes {
		if x := h.Status; x != nil && (best == nil || cmp.Or(cmp.Compare(x.Version, best.Version), btoi(x.DatabaseError == "")-btoi(best.DatabaseError == "")) > 0) {
			best = x
		}
	}
	best = cmp.Or(best, &insightapi.ObjectStatus{})
	for _, owner := range best.Owners {
		if id := transport.VatID(owner); !slices.Contains(s.hosts, id) {
			s.Nodes = append(s.Nodes, hostRow{ID: id, Name: p.called(id), Why: "stopping or gone"})
		}
	}
	slices.SortFunc(s.Nodes, func(a, b hostRow) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	rows := map[string]*hostRow{}
	for i := range s.Nodes {
		s.Nodes[i].Color, rows[string(s.Nodes[i].ID)] = i%nodeColors, &s.Nodes[i]
	}
	for i, place := range best.Shards {
		cell := shardCell{X: i % shardsPerLine, Y: i / shardsPerLine}
		if place > 0 && int(place) <= len(best.Owners) {
			cell.Owner = rows[best.Owners[place-1]]
			cell.Owner.Shards++
		} else {
			s.Unowned++
		}
		s.Shards = append(s.Shards, cell)
	}
}

// addNode adds a node's database error, messages and reminders.
func (d *objectsData) addNode(s *storeSection, h hostRow) {
	if h.Status == nil || h.Status.IsPartial {
		d.Missing = append(d.Missing, h.Name)
	}
	if h.Status == nil {
		return
	}
	if err := h.Status.DatabaseError; err != "" {
		i := slices.IndexFunc(s.Outages, func(o outage) bool { return o.Err == err })
		if i < 0 {
			i, s.Outages = len(s.Outages), append(s.Outages, outage{Err: err})
		}
		s.Outages[i].Nodes = append(s.Outages[i].Nodes, h.Name)
	}
	for _, m := range h.Status.Messages {
		d.Messages = append(d.Messages, stuckRow{m, h.Name})
	}
	for _, r := range h.Status.Reminders {
		d.Reminders = append(d.Reminders, stuckRow{r, h.Name})
	}
}
