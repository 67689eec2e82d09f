package rivals

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/syncutil"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/placement"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

// A Roster knows the members of a shared store. placement.Manager implements it.
type Roster interface {
	Members() []string
	ReadMembers(ctx context.Context) ([]string, error)
	Lapses() uint64
}

// Shared is the Guard of a node with a shared database. Call CheckFirst, set Roster, and then call Publish.
type Shared struct {
	*Watch
	Roster Roster

	member database.Membership
	stores map[transport.VatID]string // describes the store of each rival; used by Publish, and then by Settle
	own    string                     // describes this node's store, once it has had a rival
}

// A describer is a database.Membership that can name its store. Any goroutine may call it.
type describer interface {
	Describe(ctx context.Context) string
}

func (s *Shared) describe(ctx context.Context) string {
	if d, ok := s.member.(describer); ok {
		return d.Describe(ctx)
	}
	return "a shared database"
}

// A comparison is the result of Rival.compare.
type comparison struct {
	isShared bool
	store    string
}

func (s *Shared) compareWith(ctx context.Context, id transport.VatID) (c comparison, err error) {
	err = s.call(ctx, id, func(other Rival) (err error) {
		c.isShared, c.store, err = other.Compare(ctx)
		return err
	})
	return c, err
}

// Compare implements RivalServer.
func (s *Shared) Compare(ctx context.Context) (isShared bool, store string, _ error) {
	caller, err := s.Admit(ctx)
	if err != nil {
		return false, "", err
	}
	ctx = vat.GoUntilShutdown(ctx)
	members, err := s.Roster.ReadMembers(ctx)
	if err != nil || slices.Contains(members, string(caller)) {
		return err == nil, "", err
	}
	return false, s.describe(ctx), nil
}

// Contest implements RivalServer. A file that is being served joins the kind's group, and Settle then finds it.
func (s *Shared) Contest(context.Context, string, string) (Verdict, error) {
	return 0, exc.New(exc.Unimplemented, "", "this node has a shared database")
}

// holders returns the other nodes that serve any of the kinds.
func (s *Shared) holders() (all []transport.VatID) {
	for _, kind := range s.Kinds {
		_, others := s.Holders(kind)
		for _, r := range others {
			all = append(all, r.Holder)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// CheckFirst fails if the first holder that can tell has another store. It runs before the node takes shards or publishes a name, so
// that a stray node runs no reminder, and disturbs nobody. It asks even the store's members: a copy of a database lists those, too.
func (s *Shared) CheckFirst(ctx context.Context, member database.Membership) error {
	s.member, s.stores = member, map[transport.VatID]string{}
	isRival := placement.WhileJoining(ctx, member, string(s.Node.Vat().ID()), func() bool {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		s.CatchUp(ctx)
		ids := s.holders()
		if len(ids) == 0 {
			return false
		}
		try := func(ctx context.Context, i int) (comparison, error) { return s.compareWith(ctx, ids[i]) }
		for r := range syncutil.Attempts(ctx, len(ids), 200*time.Millisecond, try, func(comparison) {}) {
			if r.Err == nil {
				s.stores[ids[r.Index]] = r.Value.store
				return !r.Value.isShared
			}
		}
		return false
	})
	if !isRival {
		clear(s.stores)
	}
	return s.firstConflict(ctx)
}

// Publish implements Guard. It compares stores again, because a node that starts at the same time may have published meanwhile.
func (s *Shared) Publish(ctx context.Context) error {
	for _, kind := range s.Kinds {
		if err := s.PublishKind(ctx, kind, vatwork.InGroup()); err != nil {
			return fmt.Errorf("saved: another node may serve the kind %q: to share its objects, give both the same ServeOptions.Shared: %w", kind, err)
		}
	}
	s.findRivals(ctx)
	if err := s.firstConflict(ctx); err != nil {
		return fmt.Errorf("saved: %w", err)
	}
	return nil
}

func (s *Shared) firstConflict(ctx context.Context) error {
	for _, kind := range s.Kinds {
		if err := s.conflict(ctx, kind); err != nil {
			return fmt.Errorf("the kind %q would have two stores: %w", kind, err)
		}
	}
	return nil
}

// conflict returns an error if a rival serves a kind.
func (s *Shared) conflict(ctx context.Context, kind string) error {
	_, others := s.Holders(kind)
	for _, r := range others {
		if store, isRival := s.stores[r.Holder]; isRival {
			if s.own == "" {
				s.own = s.describe(ctx)
			}
			return fmt.Errorf("node %s has %s, and node %s has %s. Stop the nodes whose store is wrong, and give all the same ServeOptions.Shared. "+
				"Unrelated programs need a Config.Cluster of their own", s.Node.Name(), s.own, cmp.Or(r.HolderName, string(r.Holder)), store)
		}
	}
	return nil
}

// findRivals updates stores. It asks only the holders that the store doesn't list, and the known rivals. One that can't tell, for
// example because it doesn't reach its database, keeps its last result.
func (s *Shared) findRivals(ctx context.Context) {
	holders, members, lapses := s.holders(), s.Roster.Members(), s.Roster.Lapses()
	maps.DeleteFunc(s.stores, func(id transport.VatID, _ string) bool { return !slices.Contains(holders, id) })
	suspects := slices.DeleteFunc(holders, func(id transport.VatID) bool {
		_, isRival := s.stores[id]
		return !isRival && slices.Contains(members, string(id))
	})
	if len(members) == 0 || len(suspects) == 0 {
		return
	}
	asked, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	answers := make([]*comparison, len(suspects))
	var asking sync.WaitGroup
	for i, id := range suspects {
		asking.Go(func() {
			if c, err := s.compareWith(asked, id); err == nil {
				answers[i] = &c
			}
		})
	}
	asking.Wait()
	hasStayed := sync.OnceValue(func() bool {
		_, err := s.Roster.ReadMembers(ctx)
		return err == nil && s.Roster.Lapses() == lapses
	})
	for i, c := range answers {
		if c != nil && c.isShared {
			delete(s.stores, suspects[i])
		} else if c != nil && hasStayed() {
			s.stores[suspects[i]] = c.store
		}
	}
}

// Settle implements Guard. It is pending while there are other holders, because one's address may come to lead to another database.
func (s *Shared) Settle(ctx context.Context) (isPending bool) {
	s.findRivals(ctx)
	for _, kind := range s.Kinds {
		s.Refuse(kind, s.conflict(ctx, kind))
		own, others := s.Holders(kind)
		isPending = isPending || len(others) > 0
		if own.State == names.Live || s.IsStopping() {
			continue
		}
		if len(others) > 0 && others[0].Role == names.Sole { // A node with a file has published the name earlier.
			_, _ = s.ContestAt(ctx, others[0].Holder, kind, "") // Unless that makes room, publishing fails.
		}
		_ = s.PublishKind(ctx, kind, vatwork.InGroup())
		isPending = true
	}
	return isPending
}
