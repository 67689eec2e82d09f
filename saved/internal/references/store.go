package references

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/clock"
	"github.com/vatwork/vatwork/internal/guests"
	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat"
)

// Options are saved.Options.
type Options struct {
	Database database.Database
	Shared   database.SharedDatabase // nil if this node alone has the store
	Nodes    []string
	Idle     time.Duration
	OnHost   func(ctx context.Context)
	Logger   *slog.Logger
}

// A Kind is a kind of objects that a store hosts.
type Kind struct {
	activation.Kind
	Store  *Store                                                   // nil before Open
	Remove func(ctx context.Context, removed *storage.Object) error // called after the last reference was revoked; may be nil

	atKey func() capnp.Client // returns an object by key, which has another host: see SaveKey; nil for objects of the store
}

// A Store keeps saved references, and hosts their objects. All methods may be called from any goroutine.
type Store struct {
	Options
	Node      *vatwork.Node
	Refused   atomic.Uint64 // attempts to restore a reference; see saved.Store
	key       ed25519.PrivateKey
	kinds     map[string]*Kind
	hasRemove bool          // one of the kinds has a function Remove
	removed   chan struct{} // has a value if remover should look soon

	running  context.Context         // ends when Close begins
	stop     context.CancelCauseFunc // ends running
	shutdown context.Context         // see activation.Backend
	closing  func() error            // close, once
	tasks    sync.WaitGroup

	counting [64]sync.Mutex // see shareByHolder; locked before revoking

	// revoking is locked by Revoke. Other writers lock it for reading, so that no entry they depend on disappears.
	revoking sync.RWMutex
	lease    atomic.Pointer[lease.Lease] // see database; changes with revoking locked
	inUse    inUse                       // what is in memory; locked after revoking
}

// Open is saved.Open.
func Open(ctx context.Context, node *vatwork.Node, o Options, kinds []*Kind) (_ *Store, err error) {
	o.Logger, o.Idle = cmp.Or(o.Logger, node.Logger()), cmp.Or(o.Idle, time.Minute)
	s := &Store{Options: o, Node: node, kinds: map[string]*Kind{}, removed: make(chan struct{}, 1)}
	s.running, s.stop = context.WithCancelCause(context.Background())
	s.shutdown = vat.WithShutdown(context.Background(), s.running)
	s.inUse = inUse{
		store: s, references: map[digest]*usedReference{}, accesses: map[digest]weak.Pointer[access]{}, expiries: map[digest]*time.Timer{},
		objects: map[string]*object{},
	}
	s.closing = sync.OnceValue(s.close)
	if s.Idle < 0 {
		return nil, fmt.Errorf("saved: Options.Idle is %v: want a positive time", o.Idle)
	}
	storage.LogTo(s.Logger, o.Shared)
	db, err := lease.Acquire(ctx, node.Context(), s.openDatabase)
	if err != nil {
		return nil, err
	}
	s.lease.Store(lease.New(db, nil))
	defer func() {
		if err != nil {
			err = errors.Join(err, db.Close())
		}
	}()
	for _, k := range kinds {
		if err := activation.AddKind(s.kinds, k.Name, k); err != nil {
			return nil, err
		}
		if k.Store != nil {
			return nil, fmt.Errorf("saved: the kind %q has another store already", k.Name)
		}
		s.hasRemove = s.hasRemove || k.cleansUp()
	}
	if err := s.loadKey(ctx); err != nil {
		return nil, fmt.Errorf("saved: %w", err)
	}
	for _, k := range s.kinds {
		k.Store = s
	}
	if err := s.publish(ctx); err != nil {
		for _, k := range s.kinds {
			k.Store = nil // for another try
		}
		return nil, err
	}
	node.Expose("saved", capnp.ClientKind(vat.ToClient(node.Vat(), storeapi.NewAdmin(adminServer{s}))))
	context.AfterFunc(s.running, guests.Invite(node.Vat(), published(s.public()), forGuests{s}))
	s.tasks.Go(func() { s.sweep(s.running) })
	if s.hasRemove {
		s.tasks.Go(func() { s.remover(s.running) })
	}
	s.callOnHost()
	if s.Shared != nil {
		s.tasks.Go(func() { s.keepHolding(s.running) })
	}
	return s, nil
}

// openDatabase returns the database, which the caller must close.
func (s *Store) openDatabase(ctx context.Context) (database.Database, error) {
	switch {
	case s.Shared != nil && s.Database != nil:
		return nil, errors.New("saved: Options has Database and Shared: give one of them")
	case s.Shared != nil:
		return s.Shared.Hold(ctx, string(s.Node.Vat().ID()))
	case s.Database != nil:
		return s.Database, nil
	}
	return storage.OpenFile(filepath.Join(s.Node.Data(), "saved.db"))
}

func (s *Store) public() ed25519.PublicKey { return s.key.Public().(ed25519.PublicKey) }

func (s *Store) Close() error { return s.closing() }

func (s *Store) close() error {
	s.stop(errClosed)
	s.tasks.Wait()
	defer s.inUse.stopExpiries()
	return s.leave(s.database(), errClosed)
}

// sweep shuts down idle objects, and removes expired references, until ctx ends.
func (s *Store) sweep(ctx context.Context) {
	var readings settledClock
	for began := time.Now(); clock.Sleep(ctx, s.Idle); {
		now := time.Now()
		s.inUse.endExpired(now)
		past := readings.read(now.Sub(began), now)
		if s.database().Check() != nil {
			continue // Another node does that.
		}
		if !past.IsZero() {
			if err := s.revokeExpired(ctx, past); err != nil && ctx.Err() == nil {
				s.Logger.Error("cannot remove expired references", "err", err)
			}
		}
		s.inUse.dropUnused()
		s.inUse.shutDownIdle()
	}
}

// Keys of entries, besides storage.Objects. The rest of the key follows.
const (
	keyEntry    = "key"     // the private key of the store, in its seed form
	formatEntry = "version" // of the entries: formatNow
	references  = "r"       // digest: storeapi.Reference
	byObject    = "i"       // object and digest
	byOrigin    = "c"       // origin and digest
	byRoot      = "t"       // root and digest
	byExpiry    = "x"       // time and digest

	removedObjects = "g" // object: storeapi.Object, until OnRemove has succeeded

	formatNow = "1" // the version of the entries that this package writes
)

// present is the value of entries whose key says everything.
var present = []byte{1}

// loadKey reads the key of the store, or makes one for a new store.
func (s *Store) loadKey(ctx context.Context) error {
	version, err := s.database().Get(ctx, formatEntry)
	if err != nil {
		return err
	}
	if version == nil {
		_, s.key, err = ed25519.GenerateKey(nil)
		if err != nil {
			return err
		}
		return s.database().Set(ctx, database.Entry{Key: formatEntry, Value: []byte(formatNow)}, database.Entry{Key: keyEntry, Value: s.key.Seed()})
	}
	if string(version) != formatNow {
		return fmt.Errorf("the store has entries of version %.20q, and this program knows %s: use a newer program", version, formatNow)
	}
	seed, err := s.database().Get(ctx, keyEntry)
	if err != nil {
		return err
	}
	if len(seed) != ed25519.SeedSize {
		return errors.New("the store is damaged: it has no key")
	}
	s.key = ed25519.NewKeyFromSeed(seed)
	return nil
}

// database returns the database that this node has now, or had last. Writers hold revoking, so that it does not change meanwhile.
func (s *Store) database() *lease.Lease { return s.lease.Load() }

// publish publishes the store. While a shared store changes its host, two nodes may have the name. Clients then move to the node that has
// the entries.
func (s *Store) publish(ctx context.Context) error {
	var shared []vatwork.PublishOption
	if s.Shared != nil {
		shared = append(shared, vatwork.InGroup())
	}
	return vatwork.Publish(ctx, s.Node, published(s.public()), storeapi.NewStore(storeServer{s}), shared...)
}

// keepHolding takes the shared database again whenever it was lost, until ctx ends.
func (s *Store) keepHolding(ctx context.Context) {
	for ctx.Err() == nil {
		l := s.database()
		select {
		case <-ctx.Done():
			return
		case <-l.Taken():
		}
		s.Logger.Warn("saved references are left to other nodes, because this one did not reach their database in time")
		l.Lose()
		if err := s.Node.Withdraw(ctx, published(s.public())); err != nil && ctx.Err() == nil {
			s.Logger.Error("cannot withdraw the name of the saved references", "err", err)
		}
		_ = s.leave(l, lease.ErrElsewhere) // The database is lost already, so an error says nothing new.
		s.retryAndLog(ctx, "cannot take the saved references again", func() error {
			held, err := s.Shared.Hold(ctx, string(s.Node.Vat().ID()))
			if err != nil {
				return err
			}
			s.revoking.Lock()
			s.lease.Store(lease.New(held, nil))
			s.revoking.Unlock()
			return nil
		})
		s.retryAndLog(ctx, "cannot publish the saved references again", func() error { return s.publish(ctx) })
		s.callOnHost()
	}
}

// callOnHost calls Options.OnHost for the time in which this node has the entries.
func (s *Store) callOnHost() {
	if s.OnHost == nil {
		return
	}
	l := s.database()
	s.tasks.Go(func() {
		ctx, end := lease.Bind(s.running, l.Lost)
		defer end(vat.ErrReturned)
		s.OnHost(ctx)
	})
}

// retryAndLog calls f until it succeeds, or ctx ends.
func (s *Store) retryAndLog(ctx context.Context, failure string, f func() error) {
	last := ""
	for pause := 100 * time.Millisecond; ctx.Err() == nil; pause = min(2*pause, 2*time.Second) {
		err := f()
		if err == nil || ctx.Err() != nil {
			return
		}
		if text := err.Error(); text != last {
			last = text
			s.Logger.Error(failure, "err", err)
		}
		clock.Sleep(ctx, pause)
	}
}

// leave shuts down all objects, and gives up the entries. Calls on the references fail with why.
func (s *Store) leave(l *lease.Lease, why error) error {
	l.Finish()
	s.inUse.endAll(why)
	// The references that narrowed calls have returned must end here: the next host can't revoke them.
	defer s.inUse.endWhere(why, func(t storeapi.Terms) bool { return len(t.Methods) > 0 })
	return l.GiveUp(time.Now().Add(lease.Patience), s.Logger)
}
