package dashboard

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A foundObject is a durable object that a visitor has searched for.
type foundObject struct {
	insightapi.ObjectState
	Name []byte // KIND/KEY
	Node string // the owner of its shard, or ""
	Err  string // why ObjectState is unknown
}

// Due returns the time of its next reminder.
func (o foundObject) Due() time.Time { return storeapi.Time(o.ReminderAt) }

// maxSearchedKinds is how many kinds are searched for a key that names none.
const maxSearchedKinds = 16

// findObjects returns the object KIND/KEY, or else the objects with that key. It activates none. hasMore says that some kinds were left out.
func (p *Page) findObjects(stores []*storeSection, search string) (all []foundObject, hasMore bool) {
	ctx, cancel := context.WithTimeout(p.ctx, answersFor)
	defer cancel()
	kind, key, _ := strings.Cut(search, "/")
	if i := slices.IndexFunc(stores, func(s *storeSection) bool { return slices.Contains(s.Kinds, kind) }); i >= 0 && key != "" {
		return []foundObject{p.findObject(ctx, stores[i], kind, key)}, false
	}
	searched := 0
	for _, s := range stores {
		for _, kind := range s.Kinds {
			if searched++; searched > maxSearchedKinds {
				return all, true
			}
			if o := p.findObject(ctx, s, kind, search); o.Exists || o.IsActive || o.Err != "" {
				all = append(all, o)
			}
		}
	}
	return all, false
}

func (p *Page) findObject(ctx context.Context, s *storeSection, kind, key string) foundObject {
	o := foundObject{Name: []byte(kind + "/" + key)}
	shard := storeapi.SlotOf(storeapi.KeyID(kind, key))
	if shard >= len(s.Shards) || s.Shards[shard].Owner == nil {
		o.Err = "no node is known to own its shard"
		return o
	}
	owner := s.Shards[shard].Owner
	state, err := p.askState(ctx, owner.ID, kind, key)
	if o.Node, o.ObjectState = owner.Name, state; err != nil {
		o.Err = err.Error()
	}
	return o
}

func (p *Page) askState(ctx context.Context, owner transport.VatID, kind, key string) (insightapi.ObjectState, error) {
	if owner == p.cfg.ID {
		return p.ownState(ctx, kind, key)
	}
	member := p.reach(ctx, owner)
	defer member.Release()
	return member.Object(ctx, kind, []byte(key))
}

// ownState returns the state of a durable object in one of this node's shards.
func (p *Page) ownState(ctx context.Context, kind, key string) (insightapi.ObjectState, error) {
	source := kernel.Attached[insightapi.StatusSource](p.vat).Load()
	if source == nil {
		return insightapi.ObjectState{}, errors.New("the node serves no durable objects")
	}
	return (*source).ObjectState(ctx, kind, key)
}
