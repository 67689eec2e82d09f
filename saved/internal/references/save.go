package references

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/link"
	"github.com/vatwork/vatwork/saved/internal/route"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat/ref"
)

// Save saves an object and a first reference to it, and returns the URI of the reference.
func (k *Kind) Save(ctx context.Context, recipe []byte, t storeapi.Terms) (uri string, err error) {
	if k.Store == nil {
		return "", k.errNoStore()
	}
	return k.Store.saveObject(ctx, newObjectID(), storeapi.Object{Kind: k.Name, Recipe: recipe}, t)
}

// saveObject saves the entry of an object with a new reference to it, and returns the URI of the reference.
func (s *Store) saveObject(ctx context.Context, id string, o storeapi.Object, t storeapi.Terms) (uri string, err error) {
	e, err := storage.ObjectEntry(id, o)
	if err != nil {
		return "", err
	}
	s.revoking.RLock()
	defer s.revoking.RUnlock()
	return s.add(ctx, storeapi.Reference{Terms: t, Object: []byte(id)}, e)
}

// newObjectID returns a new id for an object. It begins with the time: so objects that are saved together are neighbours in the database,
// and a write changes fewer pages.
func newObjectID() string {
	id := link.NewSecret()
	binary.BigEndian.PutUint64(id[:8], uint64(time.Now().UnixNano()))
	return string(id[:])
}

// SaveKey saves a reference to an object by key, and returns its URI.
func (s *Store) SaveKey(ctx context.Context, kind, key string, t storeapi.Terms) (uri string, err error) {
	if err := route.CheckKey(key); err != nil {
		return "", err
	}
	target, err := ref.Marshal(&storeapi.Object{Kind: kind, Key: key})
	if err != nil {
		return "", err
	}
	// All references to the object share one entry.
	return s.saveObject(ctx, storeapi.KeyID(kind, key), storeapi.Object{Kind: linkKind, Recipe: target}, t)
}

// ShareObject saves another reference to an object, and returns its URI.
func (s *Store) ShareObject(ctx context.Context, object string, t storeapi.Terms) (uri string, err error) {
	s.revoking.RLock()
	defer s.revoking.RUnlock()
	if _, err := s.readTarget(ctx, object); err != nil {
		return "", err
	}
	return s.add(ctx, storeapi.Reference{Terms: t, Object: []byte(object)})
}

// Share saves another reference to the object of the reference with the given URI or id, and returns its URI. The new reference is independent.
func (s *Store) Share(ctx context.Context, id string, t storeapi.Terms) (uri string, err error) {
	d, _, err := s.find(ctx, id) // derive fails if there is none.
	if err != nil {
		return "", err
	}
	s.revoking.RLock()
	defer s.revoking.RUnlock()
	r, err := s.derive(ctx, d, t)
	if err != nil {
		return "", err
	}
	return s.add(ctx, r)
}

// derive returns a new reference to the object of the reference d. It allows no methods that d forbids. The caller holds revoking for reading.
func (s *Store) derive(ctx context.Context, d link.Digest, t storeapi.Terms) (storeapi.Reference, error) {
	from, err := s.read(ctx, d)
	if err != nil {
		return storeapi.Reference{}, err
	}
	if err := link.CheckTerms(t); err != nil {
		return storeapi.Reference{}, err
	}
	t.Methods, err = link.MethodsWithin(from.Terms.Methods, t.Methods)
	return storeapi.Reference{Terms: t, Object: from.Object}, err
}

// add saves a reference, with other entries, and returns its URI. The caller holds revoking for reading.
func (s *Store) add(ctx context.Context, what storeapi.Reference, others ...database.Entry) (uri string, err error) {
	if err := link.CheckTerms(what.Terms); err != nil {
		return "", err
	}
	secret := link.NewSecret()
	what.Created = time.Now().UnixNano()
	r := &reference{what, secret.Digest()}
	entries, err := r.entries()
	if err != nil {
		return "", err
	}
	if err := s.database().Set(ctx, append(entries, others...)...); err != nil {
		return "", fmt.Errorf("saved: not saved: %w", cmp.Or(context.Cause(s.running), err))
	}
	if link.HasExpired(r.Terms, time.Now()) { // No error: the end may have been near, or the holder's clock may differ.
		s.repeats.Warn("a reference has expired before it was saved", "reference", r.digest.String(), "label", r.Terms.Label, "expires", storeapi.Time(r.Terms.Expires))
	}
	return link.Format(s.public(), secret, s.nodes()...), nil
}

// nodes returns the nodes that new URIs name.
func (s *Store) nodes() []string {
	if s.Options.Nodes != nil {
		return s.Options.Nodes
	}
	if s.Shared == nil {
		return link.NodesOf(s.Node.Vat(), nil)
	}
	return link.NodesOf(s.Node.Vat(), s.Node.Member().Members()) // One of them may be the next host.
}
