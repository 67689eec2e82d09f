package keyed

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/lock"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat"
)

// Prefixes of entries in a slot, besides storage.Objects and those of package feed. The id of the object follows.
const (
	ownEntries    = "e" // then its key
	wakeTimes     = "t" // when Wake is called
	reminderLists = "n" // the reminders with a name

	// The same in the order of time, which comes before the id: see due.
	dueObjects   = "w"
	dueReminders = "m"
)

// A record is what an object has on disk: an entry with its recipe, any number of entries of its own, and its reminders. The lock updating is held by all
// who call its methods, except for ReadRecipe, beginWake, BeginReminder and afterWake. It is also Object.Updating.
//
// Its fields assume that all writes succeed. If one fails, so do all later ones, until settle has made the record forget what it assumed.
type record struct {
	slot    *slot
	kind    *activation.Kind
	id, key string

	updating   lock.Lock
	isKept     bool                    // it has an entry with a recipe, or isRemoving
	isRemoving bool                    // The object was removed, and its own entries are still being removed.
	schedule   schedule                // nil if it has to be read
	running    map[string]reminderCall // by name

	latest *commit.Write // nil if settle has seen the end of all writes
	ahead  int           // at least the bytes of the writes that have not ended
}

// settle waits for all writes. The caller is no method: those of a server must not write again after a failure.
func (r *record) settle() {
	if r.latest.Wait() != nil {
		r.schedule = nil
	}
	r.latest = nil
}

// ReadRecipe implements activation.Backend. An object without an entry has a zero recipe.
func (r *record) ReadRecipe(ctx context.Context) ([]byte, error) {
	r.updating.Lock()
	defer r.updating.Unlock()
	r.settle()
	value, err := r.slot.Get(ctx, storage.Objects+r.id)
	if err != nil {
		return nil, exception.Unread("the objects by key", err)
	}
	found := new(storage.Object)
	if value != nil {
		if found, err = storage.ReadObject(r.id, value); err != nil {
			return nil, err
		}
		if found.Kind != "" && (found.Kind != r.kind.Name || found.Key != r.key) {
			return nil, exception.Failed("the objects %s/%.100q and %s/%.100q have the same digest", found.Kind, found.Key, r.kind.Name, r.key)
		}
	}
	r.isKept, r.isRemoving = value != nil, value != nil && found.Kind == ""
	if err := r.finishRemoving(ctx); err != nil {
		return nil, err
	}
	if !r.isKept {
		return r.kind.Blank()
	}
	return found.Recipe, nil
}

// entry returns the entry of the object with a recipe.
func (r *record) entry(recipe []byte) (database.Entry, error) {
	return storage.ObjectEntry(r.id, storeapi.Object{Kind: r.kind.Name, Recipe: recipe, Key: r.key})
}

// WriteRecipe implements activation.Backend.
func (r *record) WriteRecipe(ctx context.Context, recipe []byte) error {
	own, err := r.entry(recipe)
	if err != nil {
		return err
	}
	return r.write(ctx, &Changes{own: own})
}

// write makes all changes durable, or none.
func (r *record) write(ctx context.Context, c *Changes) error {
	w, err := r.start(ctx, c)
	if err != nil {
		return err
	}
	return w.Wait()
}

const maxAhead = 4 << 20 // bytes of an object's writes that wait for the database; beyond: StartWrite waits, too

// start hands the changes to the queue of the node. The first write also creates the entry with the recipe.
func (r *record) start(ctx context.Context, c *Changes) (*commit.Write, error) {
	ctx = context.WithoutCancel(ctx) // A caller who gives up stops no write.
	if r.ahead > maxAhead || !r.latest.IsPending() {
		_ = r.latest.Wait() // After an error, the next write fails, too.
		r.ahead = 0
	}
	w, own := &commit.Write{Entries: c.entries, After: []*commit.Write{r.latest}}, c.own
	if c.ended != nil {
		w.Ended = append(w.Ended, c.ended)
	}
	var next schedule
	if len(c.reminders) > 0 {
		var entries []database.Entry
		var err error
		if next, entries, err = r.plan(ctx, c.reminders); err != nil {
			return nil, err
		}
		w.Entries = append(w.Entries, entries...)
		w.Ended = append(w.Ended, func(error) { r.expect(next, c.reminders) }) // also after an error: the changes may be on disk all the same
	}
	if own.Key == "" && (!r.isKept || r.isRemoving) {
		recipe, err := r.kind.Blank()
		if err != nil {
			return nil, err
		}
		if own, err = r.entry(recipe); err != nil {
			return nil, err
		}
	}
	if own.Key != "" {
		w.Entries = append(w.Entries, own)
	}
	if err := r.finishRemoving(ctx); err != nil {
		return nil, unreadForWrite(err)
	}
	if len(c.events) == 0 {
		r.slot.writes.Add(w)
	} else if err := r.slot.feeds[r.kind.Name].Append(ctx, w, c.events); err != nil {
		return nil, unreadForWrite(err)
	}
	r.latest, r.isKept = w, true
	r.ahead += w.Size()
	if next != nil {
		r.schedule = next
	}
	return w, nil
}

// unreadForWrite returns the error of a write that could not read what it needs. To the object, that is a failure of the database like any other.
func unreadForWrite(err error) error {
	if storage.IsDamaged(err) {
		return err
	}
	return lease.Unsure(unreadEntry(err))
}

// expect tells the slot of reminders that were changed.
func (r *record) expect(now schedule, changes []reschedule) {
	for _, c := range changes {
		if d, isSet := now[c.name]; isSet {
			r.slot.expect(d)
		}
	}
}

// remove removes the object. The number of its entries is not bounded. So the first write only marks the object as removed: its entry names no kind
// any more. The others follow, after a crash when the object is opened next.
func (r *record) remove(ctx context.Context) error {
	own, err := storage.ObjectEntry(r.id, storeapi.Object{})
	if err != nil {
		return err
	}
	all, err := r.readSchedule(ctx)
	if err != nil {
		return err
	}
	c := &Changes{own: own}
	for name := range all {
		c.reminders = append(c.reminders, reschedule{name, func(d due) due { return d.movedTo(time.Time{}) }})
	}
	if err := r.write(ctx, c); err != nil {
		return err
	}
	for name, call := range r.running { // A reminder that is set from now on is another one, even for the same time.
		call.isDropped = true
		r.running[name] = call
	}
	r.isRemoving = true
	return r.finishRemoving(ctx)
}

// finishRemoving removes the entries of an object that is marked as removed, and the mark after them.
func (r *record) finishRemoving(ctx context.Context) error {
	for r.isRemoving {
		var some []database.Entry
		for e, err := range r.slot.Range(ctx, ownEntries+r.id, "") {
			if err != nil && !storage.IsDamaged(err) {
				return err
			}
			if some = append(some, database.Entry{Key: e.Key}); len(some) == MaxEntries {
				break
			}
		}
		isLast := len(some) < MaxEntries
		if isLast {
			some = append(some, database.Entry{Key: storage.Objects + r.id})
		}
		if err := r.slot.Set(ctx, some...); err != nil {
			return err
		}
		r.isKept, r.isRemoving = !isLast, !isLast
	}
	return nil
}

// An object is the actor of an object by key. What it has on disk is its record.
type object struct {
	activation.Object
	record
	relay *vat.Relay // Others call the object through it; nil before the first one does. Guarded by the mutex of the slot.
}

var simpleKey = regexp.MustCompile(`^[A-Za-z0-9@_-]{1,40}$`)

// newObject starts the actor of an object. Its name contains the key if the key is short and simple.
func newObject(x *slot, id string, k *activation.Kind, key string) (*object, error) {
	o := &object{record: record{slot: x, kind: k, id: id, key: key, updating: lock.New()}}
	o.Object = activation.Object{Backend: o, Kind: k, Lease: x.Lease, Log: x.service.Log, Methods: activation.WithWake(k.Methods, nil), Updating: o.updating}
	name := storeapi.ActorName(k.Name, id)
	if simpleKey.MatchString(key) {
		name = k.Name + "." + key
	}
	return o, o.Start(x.service.vat, fmt.Sprintf("%s.%d", name, x.service.hosted.Add(1)))
}

// Shutdown implements activation.Backend.
func (o *object) Shutdown() context.Context { return o.slot.ending.Load() }
