package references

import (
	"context"
	"maps"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/link"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/kernel"
)

// The tests use a store as programs do, by package saved. Here is what they look at inside.

type (
	Reference = reference
	Digest    = link.Digest
)

const (
	Prefix         = diskkey.References
	FormatEntry    = diskkey.StoreVersion
	KeyEntry       = diskkey.StoreKey
	PermitsEntry   = diskkey.Permits
	RemovedObjects = diskkey.RemovedObjects
	MaxExpired     = maxExpired
)

func (r *reference) Digest() Digest    { return r.digest }
func (r *reference) Indexes() []string { return r.indexes() }

func (s *Store) Entries() *lease.Lease    { return s.database() }
func (s *Store) EndExpired(now time.Time) { s.inUse.endExpired(now) }
func (s *Store) RevokeExpired(ctx context.Context, now time.Time) error {
	return s.revokeExpired(ctx, now)
}
func (s *Store) Hosted() []*object {
	s.inUse.mu.Lock()
	defer s.inUse.mu.Unlock()
	return slices.Collect(maps.Values(s.inUse.objects))
}
func (s *Store) Forget(o *object) { s.inUse.forget(o) }

func (s *Store) Restore(ctx context.Context, d Digest, caller transport.VatID) (capnp.Client, error) {
	x, err := s.restore(ctx, d, caller)
	return kernel.As[capnp.Client](s.Node.Vat(), x), err
}

// Find returns the reference with a URI.
func (s *Store) Find(ctx context.Context, uri string) (*Reference, error) {
	_, secret, err := link.Parse(uri)
	if err != nil {
		return nil, err
	}
	return s.read(ctx, secret.Digest())
}

// Recipe returns the recipe of the object of a reference.
func (s *Store) Recipe(ctx context.Context, uri string) (*capnp.Message, error) {
	r, err := s.Find(ctx, uri)
	if err != nil {
		return nil, err
	}
	t, err := s.readTarget(ctx, string(r.Object))
	if err != nil {
		return nil, err
	}
	return capnp.Unmarshal(t.recipe)
}

// SaveMany saves references to an object in one write. set changes each of them.
func (s *Store) SaveMany(ctx context.Context, object []byte, n int, set func(*Reference)) (all []Digest, err error) {
	var entries []database.Entry
	for range n {
		r := &reference{digest: link.NewSecret().Digest()}
		r.Object = object
		set(r)
		more, err := r.entries()
		if err != nil {
			return nil, err
		}
		all, entries = append(all, r.digest), append(entries, more...)
	}
	return all, s.database().Set(ctx, entries...)
}

// OnDisk returns a store that can only read, and has objects of one kind.
func OnDisk(db database.Database, kind string) *Store {
	s := &Store{running: context.Background(), kinds: map[string]*Kind{kind: {Declared: activation.Declared{Kind: activation.Kind{Name: kind}}}}}
	s.Lease(db)
	return s
}

// Lease gives the store a new lease of db, as keepHolding does.
func (s *Store) Lease(db database.Database) { s.lease.Store(lease.New(db, nil)) }

// HostedSoFar returns how many objects have been hosted so far.
func (s *Store) HostedSoFar() int {
	s.inUse.mu.Lock()
	defer s.inUse.mu.Unlock()
	return s.inUse.hosted
}

// Used returns how many references are in use, and how many have running calls.
func (s *Store) Used() (references, accesses int) {
	s.inUse.dropUnused()
	s.inUse.mu.Lock()
	defer s.inUse.mu.Unlock()
	return len(s.inUse.references), len(s.inUse.accesses)
}
