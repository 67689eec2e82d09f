package references

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/lock"
	"github.com/vatwork/vatwork/saved/internal/route"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat/ref"
)

// errNoStore is the error of methods that need a store.
func (k *Kind) errNoStore() error {
	return fmt.Errorf("saved: the kind %q has no store: give it to saved.Open", k.Name)
}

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
	id := newSecret()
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

// linkKind is the kind of entries that lead to objects by key. Their recipe is a storeapi.Object with the kind and the key. No program can have a kind
// of this name.
const linkKind = "by key"

// readObject returns the kind and the recipe of an object.
func (s *Store) readObject(ctx context.Context, id string) (*Kind, []byte, error) {
	value, err := s.get(ctx, storage.Objects+id)
	if err != nil {
		return nil, nil, err
	}
	o, err := storage.ReadObject(id, value)
	if err != nil {
		return nil, nil, err
	}
	if o.Kind == linkKind {
		to, err := storage.ReadObject(id, o.Recipe)
		if err != nil {
			return nil, nil, err
		}
		find := func() capnp.Client { return route.Of(s.Node.Vat(), s.Node.Directory).To(to.Kind).At(to.Key) }
		return &Kind{Kind: activation.Kind{Name: to.Kind + "/" + to.Key}, atKey: find}, nil, nil
	}
	k := s.kinds[o.Kind]
	if k == nil {
		// The program may know the kind after a restart, so live references wait.
		return nil, nil, exception.Disconnected("node %s has the store, and its program gives saved.Open no kind %q", s.Node.Member().NameOf(s.Node.Vat().ID()), o.Kind)
	}
	return k, o.Recipe, nil
}

// Each calls f for the objects of a kind that have a reference, until it returns false.
func (k *Kind) Each(ctx context.Context, f func(*storage.Object) bool) error {
	s := k.Store
	if s == nil {
		return k.errNoStore()
	}
	unreachable, err := s.unreachable(ctx, time.Now())
	if err != nil {
		return fmt.Errorf("saved: reading which references have expired: %w", err)
	}
	for o, err := range storage.ReadObjects(ctx, s.database(), s.Logger, storage.Objects, "", k.Name) {
		if err != nil {
			return fmt.Errorf("saved: reading the objects of the kind %q: %w", k.Name, err)
		}
		if !unreachable[o.ID] && !f(o) {
			break
		}
	}
	return nil
}

// Migrate rewrites the recipes of all objects of a kind, and returns how many it has written. convert returns nil to leave a recipe unchanged.
func (k *Kind) Migrate(ctx context.Context, convert func(recipe []byte) ([]byte, error)) (written int, err error) {
	if k.Store == nil {
		return 0, k.errNoStore()
	}
	for o, err := range storage.ReadObjects(ctx, k.Store.database(), k.Store.Logger, storage.Objects, "", k.Name) {
		if err != nil {
			return written, err
		}
		hasWritten, err := k.Store.migrate(ctx, o.ID, convert)
		if err != nil {
			return written, fmt.Errorf("saved: the recipe of the object %s: %w", storeapi.ObjectName(o.ID), err)
		}
		if hasWritten {
			written++
		}
	}
	return written, nil
}

// migrate rewrites the recipe of one object.
func (s *Store) migrate(ctx context.Context, id string, convert func(recipe []byte) ([]byte, error)) (bool, error) {
	s.revoking.Lock() // Nobody else writes, not even Update.
	defer s.revoking.Unlock()
	o, err := storage.GetObject(ctx, s.database(), id)
	if err != nil || o == nil { // The object was revoked since.
		return false, err
	}
	recipe, err := convert(o.Recipe)
	if err != nil || recipe == nil {
		return false, err
	}
	e, err := storage.ObjectEntry(id, storeapi.Object{Kind: o.Kind, Recipe: recipe})
	if err != nil {
		return false, err
	}
	return true, s.database().Set(ctx, e)
}

// An object is the actor of an object that a Store hosts, or leads to an object by key.
type object struct {
	activation.Object
	store *Store
	id    string

	uses    int  // by references; guarded by inUse.mu
	isSpare bool // forget has seen the object without uses, and it has had none since; guarded by inUse.mu
}

// hostLocked starts the actor of an object, or finds an object by its key. The caller holds mu.
func (u *inUse) hostLocked(id string, k *Kind) (*object, error) {
	s := u.store
	o := &object{store: s, id: id}
	o.Object = activation.Object{Backend: o, Kind: &k.Kind, Lease: s.database(), Log: s.Logger, Methods: k.Methods, Updating: lock.New()}
	if k.atKey != nil {
		o.Forward(k.atKey())
		return o, nil
	}
	u.hosted++
	return o, o.Start(s.Node.Vat(), fmt.Sprintf("%s.%d", storeapi.ActorName(k.Name, id), u.hosted))
}

// Shutdown, ReadRecipe and WriteRecipe implement activation.Backend.
func (o *object) Shutdown() context.Context { return o.store.shutdown }

func (o *object) ReadRecipe(ctx context.Context) ([]byte, error) {
	_, recipe, err := o.store.readObject(ctx, o.id)
	return recipe, err
}

func (o *object) WriteRecipe(ctx context.Context, recipe []byte) error {
	s := o.store
	s.revoking.RLock()
	defer s.revoking.RUnlock()
	if _, _, err := s.readObject(ctx, o.id); err != nil { // The last reference was revoked, and the object with it.
		return err
	}
	e, err := storage.ObjectEntry(o.id, storeapi.Object{Kind: o.Kind.Name, Recipe: recipe})
	if err != nil {
		return err
	}
	return o.Lease.Set(ctx, e) // The store may have the entries again, and another server of the object.
}
