package keyed

import (
	"context"
	"encoding/binary"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/lock"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// expect makes keepWaking look at the slot at the given time, unless it is zero.
func (x *slot) expect(at time.Time) {
	if at.IsZero() {
		return
	}
	x.mu.Lock()
	if at.Before(x.nextWake) {
		x.nextWake = at
	}
	x.mu.Unlock()
	lock.Signal(x.service.waking)
}

// keepWaking wakes objects at their times, until ctx ends.
func (s *Service) keepWaking(ctx context.Context) {
	for {
		next := storage.LastTime
		for _, x := range s.slots.Slots() {
			if at := x.wakeDue(ctx); at.Before(next) {
				next = at
			}
		}
		select {
		case <-time.After(s.clock.Until(next)):
		case <-s.waking:
		case <-ctx.Done():
			return
		}
	}
}

// maxPause is the longest time between a failure of Wake and the next attempt.
const maxPause = time.Hour

// maxWaking is how many objects of a slot are woken at a time.
const maxWaking = 16

// wakeDue wakes the objects whose time has come, and returns when to look again.
func (x *slot) wakeDue(ctx context.Context) time.Time {
	now := x.service.clock.Now()
	x.mu.Lock()
	if x.remote.ending.Err() != nil {
		x.mu.Unlock()
		return storage.LastTime // The next node wakes the objects.
	}
	if x.nextWake.After(now) {
		defer x.mu.Unlock()
		return x.nextWake
	}
	x.nextWake = storage.LastTime // WakeAt may set an earlier time from here on.
	room := maxWaking - len(x.waking)
	x.mu.Unlock()
	next := storage.LastTime
	for e, err := range x.Range(ctx, dueObjects, "") {
		if err != nil && !storage.IsDamaged(err) {
			next = now.Add(time.Second)
			break
		}
		d := dueOf(e)
		if d.at.After(now) {
			next = d.at
			break
		}
		if room == 0 { // wakeDue runs again when one of them has ended.
			break
		}
		x.mu.Lock()
		isNew := !x.waking[d.id]
		x.waking[d.id] = true
		x.mu.Unlock()
		if isNew {
			room--
			x.service.tasks.Go(func() { x.wake(ctx, d) })
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if next.Before(x.nextWake) {
		x.nextWake = next
	}
	return x.nextWake
}

// wake wakes an object, and then makes room for the next one.
func (x *slot) wake(ctx context.Context, d due) {
	x.Begin() // If the slot is left meanwhile, it waits for the next time, too.
	name, isOver := x.tryWake(ctx, d)
	x.End()
	x.mu.Lock()
	delete(x.waking, d.id)
	if x.nextWake = (time.Time{}); !isOver {
		x.nextWake = x.service.clock.Now().Add(time.Second)
	}
	x.mu.Unlock()
	lock.Signal(x.service.waking)
	x.service.clock.Woke(name)
}

// tryWake calls the method Wake of an object, and then sets its next time. isOver is false if the entry of d may still be there.
func (x *slot) tryWake(ctx context.Context, d due) (name string, isOver bool) {
	ctx, end := lease.Bind(ctx, x.Lost)
	defer end(nil)
	o, err := x.hostByID(ctx, d.id)
	// If this fails, for example, only another version of the program serves the kind. Other objects must not wait for that.
	r, longest, name := &record{slot: x, id: d.id, updating: lock.New()}, time.Minute, storeapi.ObjectName(d.id)
	if err == nil {
		r, longest, name = &o.record, maxPause, o.kind.Name+"/"+o.key
		if isDue, err := r.beginWake(ctx, d); !isDue {
			return name, err == nil
		}
		answer, release := o.Client.SendCall(ctx, capnp.Send{Method: storeapi.WakeMethod})
		_, err = answer.Struct()
		release()
	}
	if ctx.Err() != nil || err == lease.ErrElsewhere || x.Confirm(ctx) != nil { // The next node wakes the object.
		return name, false
	}
	next := func(d due) due { return due{id: d.id, at: d.next} }
	if err != nil {
		pause := min(time.Second<<min(d.attempts, 12), longest)
		next = func(d due) due { return d.retry(x.service.clock.Now(), pause) }
		x.service.failedWakes.Add(1)
		x.service.Log.Error("an object could not be woken, and is tried again", "object", name, "err", err, "pause", pause)
	}
	if err := r.afterWake(ctx, d, next); err != nil {
		x.service.Log.Error("an object may be woken again", "object", name, "err", err)
		return name, false
	}
	return name, true
}

// hostByID returns an object that has entries, or lease.ErrElsewhere if it may be hosted later.
func (x *slot) hostByID(ctx context.Context, id string) (*object, error) {
	x.mu.Lock()
	o := x.objects[id]
	x.mu.Unlock()
	if o != nil {
		return o, nil
	}
	value, err := x.Get(ctx, storage.Objects+id)
	if storage.IsDamaged(err) {
		return nil, err
	}
	if err != nil {
		return nil, lease.ErrElsewhere
	}
	e, err := storage.ReadObject(id, value)
	if err != nil {
		return nil, err
	}
	k := x.service.Kinds[e.Kind]
	if k == nil {
		return nil, exception.Disconnected("the program serves no objects of the kind %q, such as %q", e.Kind, e.Key)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.hostLocked(k, e.Key)
}

// beginWake records for which time Wake runs. It returns false if isDue does.
func (r *record) beginWake(ctx context.Context, d due) (isDue bool, err error) {
	r.updating.Lock()
	defer r.updating.Unlock()
	r.settle()
	if isDue, err = r.isDue(ctx, d); isDue {
		r.waking = d.at
	}
	return isDue, err
}

// afterWake changes the time of an object after Wake has run, unless the object was removed meanwhile.
func (r *record) afterWake(ctx context.Context, d due, next func(due) due) error {
	r.updating.Lock()
	defer r.updating.Unlock()
	r.settle()
	defer r.settle()
	r.waking = time.Time{}
	if isDue, err := r.isDue(ctx, d); !isDue {
		return err
	}
	r.isKept = true // Only objects with an entry have a time to wake. If Wake could not run, r may not have read its entry, and must not write a blank one.
	return r.write(ctx, &Changes{wake: next})
}

// WakeDue implements clock.Service.
func (s *Service) WakeDue(ctx context.Context) (first time.Time, shares map[string]float64) {
	lock.Signal(s.waking)
	first, share := storage.LastTime, 0.
	for _, x := range s.slots.Slots() {
		at, err := x.firstDue(ctx)
		if err != nil { // The slot may be moving to another node.
			continue
		}
		share += 1. / storeapi.Slots
		if at.Before(first) {
			first = at
		}
	}
	shares = map[string]float64{}
	for kind := range s.Kinds {
		shares[kind] = share
	}
	return first, shares
}

// firstDue returns the first time at which an object has to be woken.
func (x *slot) firstDue(ctx context.Context) (time.Time, error) {
	for e, err := range x.Range(ctx, dueObjects, "") {
		if err != nil && !storage.IsDamaged(err) {
			return time.Time{}, err
		}
		return dueOf(e).at, nil
	}
	return storage.LastTime, nil
}

func timeBytes(at time.Time) []byte { return binary.BigEndian.AppendUint64(nil, uint64(at.UnixNano())) }
func readTime(b []byte) time.Time   { return time.Unix(0, int64(binary.BigEndian.Uint64(b))) }

func dueKey(at time.Time, id string) string { return dueObjects + string(timeBytes(at)) + id }

// A due object has to be woken. The value of its entry is the number of failed attempts, and then next if there is one. Earlier versions read only the
// number. They find the object, and lose next if Wake succeeds there without setting it again.
type due struct {
	id       string
	at       time.Time // zero if the object has no time to wake
	attempts byte      // that have failed
	next     time.Time // replaces at when Wake has succeeded
}

// dueOf returns the object of an entry with the key dueKey.
func dueOf(e database.Entry) due {
	rest := e.Key[len(dueObjects):]
	d := due{id: rest[8:], at: readTime([]byte(rest))}
	if len(e.Value) > 0 {
		d.attempts = e.Value[0]
	}
	if len(e.Value) > 8 {
		d.next = readTime(e.Value[1:])
	}
	return d
}

// set returns what is due after the object has set a time, or has removed it with the zero time. Wake runs for the time waking.
func (d due) set(at, waking time.Time) due {
	isWaking := !d.at.IsZero() && d.at.Equal(waking)
	isUnfinished := d.attempts > 0 || !d.next.IsZero() // Wake has begun, and has not succeeded yet.
	if isWaking || isUnfinished && at.After(d.at) {
		d.next = at
		return d
	}
	return due{id: d.id, at: at}
}

// retry returns what is due after a failure of Wake.
func (d due) retry(now time.Time, pause time.Duration) due {
	again := due{id: d.id, at: now.Add(pause), attempts: min(d.attempts, 254) + 1, next: d.next}
	if !d.next.After(again.at) { // One call is enough for both.
		again.next = time.Time{}
		if d.next.After(now) {
			again.at = d.next
		}
	}
	return again
}

// replace returns the entries that put next in place of d.
func (d due) replace(next due) (all []database.Entry) {
	if !d.at.IsZero() {
		all = append(all, database.Entry{Key: wakeTimes + d.id}, database.Entry{Key: dueKey(d.at, d.id)})
	}
	if next.at.IsZero() {
		return all
	}
	value := []byte{next.attempts}
	if !next.next.IsZero() {
		value = append(value, timeBytes(next.next)...)
	}
	return append(all, database.Entry{Key: wakeTimes + d.id, Value: timeBytes(next.at)}, database.Entry{Key: dueKey(next.at, d.id), Value: value})
}

// readDue returns when the object is woken.
func (r *record) readDue(ctx context.Context) (due, error) {
	if r.due != nil {
		return *r.due, nil
	}
	d := due{id: r.id}
	at, err := r.slot.Get(ctx, wakeTimes+r.id)
	if err != nil {
		return d, err
	}
	if at != nil {
		key := dueObjects + string(at) + r.id
		value, err := r.slot.Get(ctx, key)
		if err != nil && !storage.IsDamaged(err) {
			return d, err
		}
		d = dueOf(database.Entry{Key: key, Value: value})
	}
	r.due = &d
	return d, nil
}

// isDue reports whether d.at is the object's time to wake. Otherwise the object has set another time since, or a write that came too late has left the
// entry of d behind. isDue removes that entry: it would wake the object again and again.
func (r *record) isDue(ctx context.Context, d due) (bool, error) {
	now, err := r.readDue(ctx)
	if err != nil || now.at.Equal(d.at) {
		return err == nil, err
	}
	return false, r.slot.Set(ctx, database.Entry{Key: dueKey(d.at, d.id)})
}
