package grants

import (
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/saved/internal/expiry"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/vat"
)

// Config has what the tables of a node share.
type Config struct {
	Vat     *vat.Vat
	Member  *cluster.Node   // may be nil
	Clock   *clock.Clock    // decides when grants expire
	Trusted *expiry.Clock   // decides when expired ones may be deleted
	Nodes   func() []string // for new links
	Log     *slog.Logger    // limits repeats
}

// A Table has what a slot keeps in memory about grants: those that are being read or used, and the writes that are changing some.
// It is empty, and reads nothing, unless a program uses grants.
type Table struct {
	*Config
	lease  *lease.Lease
	writes *commit.SlotQueue

	refusesResults atomic.Bool // see RefuseResults

	mu        sync.Mutex // guards the fields below, and their objects. Nothing waits for the vat or the database while holding it.
	objects   map[string]*object
	unwritten map[storeapi.GrantToken]func() bool // see Mint; the value stops the wait for the method
	untidy    map[storeapi.GrantTarget]bool       // the roots of families; nil unless keepTidying runs
	isClosed  bool
}

// NewTable returns the table of a slot.
func (c *Config) NewTable(l *lease.Lease, writes *commit.SlotQueue) *Table {
	return &Table{Config: c, lease: l, writes: writes}
}

// An object is in its table while it has families or changes.
type object struct {
	families map[storeapi.GrantRow]*family // by root
	changes  []*Change                     // that haven't ended
	keyRead  *keyRead                      // running or successful; nil if there is none since the last removal
}

// A family is in its object while it has accesses.
type family struct {
	accesses map[*access]bool
	deriving lock.Lock // Holders take turns, or they could exceed link.MaxSaved together.
}

func (t *Table) objectLocked(id string) *object {
	if t.objects == nil {
		t.objects = map[string]*object{}
	}
	if t.objects[id] == nil {
		t.objects[id] = &object{families: map[storeapi.GrantRow]*family{}}
	}
	return t.objects[id]
}

func (t *Table) pruneLocked(id string) {
	if o := t.objects[id]; o != nil && len(o.families)+len(o.changes) == 0 {
		delete(t.objects, id)
	}
}

// accesses returns those of the families with the given rows, or all if there are none. o may be nil.
func (o *object) accesses(rows ...storeapi.GrantRow) (all []*access) {
	if o == nil {
		return nil
	}
	families := o.families
	if len(rows) > 0 {
		families = map[storeapi.GrantRow]*family{}
		for _, r := range rows {
			if f := o.families[r.Root()]; f != nil {
				families[r.Root()] = f
			}
		}
	}
	for _, f := range families {
		for a := range f.accesses {
			all = append(all, a)
		}
	}
	return all
}
