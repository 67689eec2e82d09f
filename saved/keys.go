package saved

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/capability/idempotency"
	"github.com/vatwork/vatwork/saved/archive"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/saved/internal/home"
	"github.com/vatwork/vatwork/saved/internal/keyed"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/route"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// ServeOptions are the settings of [Serve]. The zero value of a field means the default in its comment.
type ServeOptions struct {
	// Shared keeps the entries for all nodes that serve the kinds: see package postgres. nil means the file objects.db in the data folder of the node.
	// Only one node can serve a kind from its file. Others refuse while that node is running or has crashed, but a node that
	// first tries after it has stopped gracefully takes the kind over, with no data.
	// Serve refuses Shared while objects.db still has objects of the kinds.
	Shared SlotDatabase

	// Idle is the time without calls after which an object is shut down. This may take up to twice as long. 0 means a minute.
	Idle time.Duration

	// MaxActive is how many objects the node keeps in memory. Near that number, it shuts down the least recently used ones;
	// their references stay valid. If all are busy, calls on other objects wait, or fail as overloaded after five seconds. An
	// object that was called only once and has nothing on disk goes sooner, after MaxActive/20 newer ones. 0 means 100,000.
	MaxActive int

	// Logger gets errors that no caller sees. nil means the logger of the node.
	Logger *slog.Logger

	// EventAge is how long events are kept for followers. 0 means seven days.
	EventAge time.Duration

	// EventCount is how many events of a kind are kept in each of the 256 slots: an event stays at least until as many others of its kind have
	// followed it, unless it is too old. 0 means a million.
	EventCount int64

	// IdempotencyAge is how long the keys of vat.WithIdempotencyKey are kept at least. 0 means 24 hours. Those of
	// vat.RetryWithKey are kept for ten minutes.
	IdempotencyAge time.Duration

	// IdempotencyCount is how many idempotency keys each of the 256 slots keeps. None is dropped early: calls with new keys
	// fail as overloaded instead. 0 means a million.
	IdempotencyCount int64
}

// complete sets the defaults, except for the logger.
func (o *ServeOptions) complete() error {
	o.Idle, o.EventAge, o.EventCount = cmp.Or(o.Idle, time.Minute), cmp.Or(o.EventAge, 7*24*time.Hour), cmp.Or(o.EventCount, 1_000_000)
	o.IdempotencyAge, o.IdempotencyCount = cmp.Or(o.IdempotencyAge, 24*time.Hour), cmp.Or(o.IdempotencyCount, 1_000_000)
	o.MaxActive = cmp.Or(o.MaxActive, 100_000)
	switch {
	case o.MaxActive < 0:
		return fmt.Errorf("saved: ServeOptions.MaxActive is %d: want a positive number", o.MaxActive)
	case o.IdempotencyAge < 0 || o.IdempotencyAge > 100*365*24*time.Hour:
		return fmt.Errorf("saved: ServeOptions.IdempotencyAge is %v: want a positive time of up to 100 years", o.IdempotencyAge)
	case o.IdempotencyCount < 0:
		return fmt.Errorf("saved: ServeOptions.IdempotencyCount is %d: want a positive number", o.IdempotencyCount)
	case o.Idle < 0:
		return fmt.Errorf("saved: ServeOptions.Idle is %v: want a positive time", o.Idle)
	case o.EventAge < 0:
		return fmt.Errorf("saved: ServeOptions.EventAge is %v: want a positive time", o.EventAge)
	case o.EventCount < 0:
		return fmt.Errorf("saved: ServeOptions.EventCount is %d: want a positive number", o.EventCount)
	}
	return nil
}

// A Service serves objects by key at one node.
type Service struct {
	service *keyed.Service
	node    *vatwork.Node
	kinds   map[string]*activation.Kind
	file    *home.File // nil if the database is shared

	running context.Context // ends when the service has left its objects
	stop    func()          // ends running
	tasks   sync.WaitGroup
	closing func() error // close, once
}

// Serve makes a node serve the objects of the given kinds by key, together with all other nodes that use the same database. [At] returns references
// to the objects.
//
// Give all nodes the same kinds. A node that lacks some hosts no objects while nodes with more kinds run, as during an
// update. Serve fails if another node has a kind that this one lacks, and lacks one that this one has.
//
// A node has one service at a time, which the caller must close. When the node stops, the service first leaves its objects to other nodes.
func Serve(ctx context.Context, node *vatwork.Node, o ServeOptions, kinds ...AnyKind) (*Service, error) {
	s := &Service{node: node}
	if _, isServing := services.LoadOrStore(node, s); isServing {
		return nil, fmt.Errorf("saved: node %s serves objects by key already: give all kinds to one call of Serve", node.Name())
	}
	if err := s.start(ctx, o, kinds); err != nil {
		services.CompareAndDelete(node, s)
		return nil, err
	}
	return s, nil
}

// services has the service of each node. Callers find it under the name of the node, so a second one would hide the first.
var services sync.Map // of *vatwork.Node: *Service

func (s *Service) start(ctx context.Context, o ServeOptions, kinds []AnyKind) (err error) {
	node := s.node
	o.Logger = cmp.Or(o.Logger, node.Logger())
	if err := o.complete(); err != nil {
		return err
	}
	storage.LogTo(o.Logger, o.Shared)
	if s.kinds, err = byName(kinds); err != nil {
		return err
	}
	c, kindNames := s.config(o), slices.Sorted(maps.Keys(s.kinds))
	store, _ := o.Shared.(database.Archive)
	if o.Shared != nil {
		err = home.RefuseIfUsed(ctx, node, kindNames)
	} else if s.file, err = home.Open(ctx, node, o.Logger, kindNames); err == nil {
		c.Database, c.IsCutOff, store = &home.SoleOwner{Database: s.file}, nil, archive.Files{Objects: s.file}
	}
	if err != nil {
		return err
	}
	if store != nil {
		c.CheckData = func(ctx context.Context) error { return archive.CheckComplete(ctx, store, kindNames) }
	}
	s.service, err = lease.Acquire(ctx, node.Context(), func(ctx context.Context) (*keyed.Service, error) { return keyed.Start(ctx, node.Vat(), c) })
	if err != nil {
		return err
	}
	s.running, s.stop = context.WithCancel(context.Background())
	s.closing = sync.OnceValue(s.close)
	if err := s.publish(ctx); err != nil {
		return errors.Join(err, s.Close())
	}
	for _, m := range s.service.Metrics() {
		if err := node.Metrics().Register(m); err != nil {
			return errors.Join(err, s.Close())
		}
	}
	archive.Expose(node, archive.ObjectsName, store)
	node.BeforeStop(func(context.Context) { _ = s.Close() }) // Close returns the same error to the program.
	return nil
}

func byName(kinds []AnyKind) (map[string]*activation.Kind, error) {
	all := map[string]*activation.Kind{}
	for _, k := range kinds {
		if err := activation.AddKind(all, k.of().Name, &k.of().Kind); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// config returns the settings for package keyed, and what the node knows of others.
func (s *Service) config(o ServeOptions) keyed.Config {
	member := s.node.Member()
	return keyed.Config{
		Name: s.node.Name(), Database: o.Shared, Kinds: s.kinds, Idle: o.Idle, Log: o.Logger, EventAge: o.EventAge, EventCount: o.EventCount,
		IdempotencyAge: o.IdempotencyAge, IdempotencyCount: o.IdempotencyCount, MaxActive: o.MaxActive,
		Find: func(ctx context.Context, id string) (storeapi.Host, error) {
			return vatwork.Lookup[storeapi.Host](ctx, s.node, storeapi.HostName(id))
		},
		IsMember: func(id transport.VatID) bool { return member.NameOf(id) != "" },
		IsCutOff: member.IsAlone,
		Failed: func() (all []string) {
			for _, m := range member.Members() {
				if m.State == cluster.Failed || m.State == cluster.Expelled {
					all = append(all, string(m.ID))
				}
			}
			return all
		},
		Withdraw: func() {
			for kind := range s.kinds {
				_ = s.node.Withdraw(context.Background(), storeapi.GroupName(kind)) // The names of a node end with it.
			}
		},
	}
}

// publish publishes the service for callers: under the name of the node, and for the group of each kind. Objects in a file belong to one node, so the
// name of their kind has one publisher.
func (s *Service) publish(ctx context.Context) error {
	host := storeapi.NewHost(s.service)
	defer host.Release()
	if err := vatwork.Publish(ctx, s.node, storeapi.HostName(string(s.node.Vat().ID())), host); err != nil {
		return err
	}
	for name := range s.kinds {
		if s.file == nil {
			if err := vatwork.Publish(ctx, s.node, storeapi.GroupName(name), host, vatwork.InGroup()); err != nil {
				return fmt.Errorf("saved: another node may serve the kind %q: to share its objects, give both the same ServeOptions.Shared: %w", name, err)
			}
			continue
		}
		if err := s.file.Publish(ctx, name, host); err != nil {
			return err
		}
		s.tasks.Go(func() { s.file.Watch(s.running, name, func() { go s.Close() }) }) // Close waits for Watch.
	}
	return nil
}

// Close leaves the objects to other nodes, and waits a few seconds for running methods. Methods with vat.GoUntilShutdown end at once. A second
// Close waits for the first one, and returns the same error.
func (s *Service) Close() error { return s.closing() }

func (s *Service) close() error {
	defer services.CompareAndDelete(s.node, s)
	for _, m := range s.service.Metrics() {
		s.node.Metrics().Unregister(m)
	}
	err := s.service.Leave()
	s.stop()
	s.tasks.Wait()
	_ = s.node.Withdraw(context.Background(), storeapi.HostName(string(s.node.Vat().ID())))
	return err
}

// WakeDue is for package nodetest: it wakes the objects whose time has come.
func (s *Service) WakeDue(ctx context.Context) (first time.Time, shares map[string]float64) {
	return s.service.WakeDue(ctx)
}

// MaxKeyBytes limits keys.
const MaxKeyBytes = route.MaxKeyBytes // bytes in an object's key; beyond: the call fails

func kindAt(at vatwork.Finder, kind string) *route.Kind {
	return route.Of(at.Vat(), at.Directory).To(kind)
}

// At returns a live reference to the object of a kind with the given key, wherever it is:
//
//	room := saved.At[chat.Room](node, "room", "plans")
//	number, err := room.Say(ctx, "hello")
//
// Objects need not be created first. At does not wait, and is cheap: call it whenever you need the reference. Calls wait, within their contexts,
// until a node serves the kind: see [Serve].
//
// When the object moves to another node, calls follow it, and none is lost or runs twice. If its node fails, calls that the node may have received
// fail as disconnected.
//
// If you pass the reference on, the calls of the receiver go through your node. Clients generated by capnpc-go must be released.
func At[C ref.Kind](at vatwork.Finder, kind, key string) C {
	return vat.FromClient[C](at.Vat(), kindAt(at, kind).At(key))
}

// Lookup returns a reference to the object of a kind with the given key, at the node where it is now. It breaks when the object moves: see [At]. If
// you pass it on, the receiver connects directly to that node, and need not be a member of the cluster. Clients generated by capnpc-go must be
// released.
func Lookup[C ref.Kind](ctx context.Context, at vatwork.Finder, kind, key string) (C, error) {
	c, err := kindAt(at, kind).Lookup(withoutKey(ctx), key)
	return vat.FromClient[C](at.Vat(), c), err
}

// withoutKey removes the idempotency key from ctx, for calls that only find objects or read feeds, as within vat.RetryWithKey.
func withoutKey(ctx context.Context) context.Context {
	return vat.WithMetadata(ctx, idempotency.MetadataKey, "")
}

// Keys yields the keys of all objects of a kind that have a recipe, entries or reminders, or have emitted an event, in no particular order. Objects that are made
// meanwhile may be left out. Any error is the last value.
func Keys(ctx context.Context, at vatwork.Finder, kind string) iter.Seq2[string, error] {
	return kindAt(at, kind).Keys(withoutKey(ctx))
}

// IsServed reports whether a node serves objects of a kind by key now.
func IsServed(ctx context.Context, at vatwork.Finder, kind string) bool {
	d := at.Directory()
	defer d.Release()
	r, err := names.Describe(withoutKey(ctx), d, storeapi.GroupName(kind))
	return err == nil && r.State == names.Live
}

// Bounds of the entries of an object.
const (
	MaxEntryKeyBytes = keyed.MaxEntryKeyBytes // bytes in an entry's key; beyond: Set fails
	MaxEntryBytes    = keyed.MaxEntryBytes    // bytes in an entry's value; beyond: Set fails
	MaxEntries       = keyed.MaxEntries       // entries per call to Set; beyond: Set fails
)

// Bounds of calls with vat.WithIdempotencyKey.
const (
	MaxIdempotencyKeyBytes = keyed.MaxIdempotencyKeyBytes // bytes of an idempotency key; beyond: the call fails
	MaxOutcomeBytes        = keyed.MaxOutcomeBytes        // bytes of results stored with an idempotency key; beyond: the call fails and writes nothing
)

// Key returns the key of an object. ctx must come from one of its methods, or from the function that opens it. Key returns "" for an object that is
// reached by saved references.
func Key(ctx context.Context) string { return keyed.Key(ctx) }

// Get returns the value of an entry of the object whose method runs with ctx, or nil if there is none.
//
// An object by key can have any number of entries besides its recipe. Use them for state that is too large to be rewritten with each change, such
// as the lines of a chat room.
func Get(ctx context.Context, key string) ([]byte, error) { return keyed.Get(ctx, key) }

// Set changes all given entries of the object whose method runs with ctx, or none. Entries with a nil value are removed. When Set returns nil, the
// entries are on disk. Like [SetRecipe], it fails if the object has been shut down since.
func Set(ctx context.Context, entries ...Entry) error { return Write(ctx, Entries(entries...)) }

// Range yields the entries of the object whose method runs with ctx, in the order of their keys: those that begin with prefix and are greater than
// after. The values are valid until the next one.
func Range(ctx context.Context, prefix, after string) iter.Seq2[Entry, error] {
	return keyed.Range(ctx, prefix, after)
}

// Remove removes the object whose method runs with ctx: its recipe, its entries and its reminders. The next call finds a new object, and
// other methods that still run can't write the old one again. If Remove fails, the object may be removed later.
func Remove(ctx context.Context) error { return keyed.Remove(ctx) }

// Write makes several changes to the object by key whose method runs with ctx: all of them or none, even if the node crashes meanwhile. It also
// takes less time than one write after another.
//
//	err := saved.Write(ctx, saved.Recipe(next), saved.Entries(line), saved.Wake(end))
//
// If the call has an idempotency key, all its writes are held, and committed when the method returns: see vat.WithIdempotencyKey. Otherwise,
// when Write returns nil, the changes are on disk, even if ctx has ended. When the database fails, nobody knows: then the object is shut down, its
// callers get disconnected, and the next call opens it again from what is on disk. Like [SetRecipe], Write fails if the object has been shut down since.
func Write(ctx context.Context, changes ...Change) error { return keyed.Write(ctx, changes...) }

// StartWrite is like [Write], but does not wait for the disk. So a busy object is not limited to one commit for each call:
//
//	x.Count++
//	return x.Count, saved.StartWrite(ctx, saved.Recipe(x.Recipe))
//
// The next call on the object begins when the method has returned. But its results, those of later methods, and calls that are made with the context
// of a method wait until the changes are on disk. So do [Get], [Range] and Write. Call [Sync] before any other effect, such as an HTTP request.
//
// If the write fails, the object is shut down, its callers get disconnected, and its later writes are dropped. If StartWrite itself returns an error,
// for example because a change is too large, the object is shut down, too, and the method fails with that error.
func StartWrite(ctx context.Context, changes ...Change) error {
	return keyed.StartWrite(ctx, changes...)
}

// Sync waits until all changes of [StartWrite] are on disk. ctx must come from a method of the object. After an error, the object's memory may have
// changes that are lost.
func Sync(ctx context.Context) error { return keyed.Sync(ctx) }

// A Change is a part of a [Write]: [Recipe], [Entries], [Emit], [Wake] or [Reminder].
type Change = keyed.Change

// Recipe replaces the recipe, as [SetRecipe] does.
func Recipe[R any](recipe R) Change {
	return keyed.Recipe(func(k *activation.Kind) ([]byte, error) { return recipeOf(k, whole(recipe)) })
}

// Entries changes entries, as [Set] does. One Write can have [MaxEntries].
func Entries(entries ...Entry) Change { return keyed.Entries(entries...) }

// Wake sets the time at which the object is woken, as [WakeAt] does.
func Wake(at time.Time) Change { return keyed.Wake(at) }

// A Waker is an object that is called at the time that it has set with [WakeAt].
type Waker interface {
	// Wake runs like any other method of the object. If it fails, it is retried, first after a second, and later after up to an hour.
	Wake(ctx context.Context) error
}

// WakeAt makes the method Wake of an object run at the given time of day, or soon after it if no node serves the object then: see [Waker]. ctx must come
// from a method of the object, such as Wake itself. A later call replaces the time, and the zero time removes it. For several times, see [Reminder].
//
// When WakeAt returns nil, the time is on disk. Wake runs at least once: if its node fails meanwhile, it runs again at the next one. An object needs
// no memory while it waits.
//
// A time that is set while Wake runs, or while it waits to be retried, counts once Wake has succeeded. So Wake can set its next time first, and then
// do work that may fail.
func WakeAt(ctx context.Context, at time.Time) error { return Write(ctx, Wake(at)) }

// Bounds of the reminders of an object.
const (
	MaxReminders         = keyed.MaxReminders         // named reminders per object; beyond: the write fails
	MaxReminderNameBytes = keyed.MaxReminderNameBytes // bytes in a reminder's name; beyond: the write fails
)

// Reminder sets the time of a reminder with a name, as a part of a [Write] or [StartWrite]. The zero time removes it.
//
//	err := saved.Write(ctx, saved.Reminder("warn", end.Add(-time.Hour)), saved.Reminder("expire", end))
//
// The object has to be a [ReminderHandler]. Each name behaves as [WakeAt] describes, and on its own: one that fails is retried, and does not delay the
// others.
func Reminder(name string, at time.Time) Change { return keyed.Reminder(name, at) }

// A ReminderHandler is an object that is called at the times that it has set with [Reminder].
type ReminderHandler interface {
	// OnReminder runs like any other method of the object, and is retried like Wake.
	OnReminder(ctx context.Context, name string) error
}

// Now returns the time for an object by key. ctx must come from one of its methods, or from the function that opens it.
//
// Use it in place of time.Now for everything that has to do with [WakeAt]. Then a test can let a day pass: see nodetest.Cluster.Advance.
func Now(ctx context.Context) time.Time { return keyed.Now(ctx) }
