package keyed

import (
	"context"
	"errors"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/lock"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// An alarm wakes the objects in one of the two queues of a slot: see due. The mutex of the slot guards its fields.
type alarm struct {
	queue   string
	next    time.Time // when to look at the queue again; zero: now
	running []due     // whose methods run
}

// expect makes keepWaking look at the slot when d is due.
func (x *slot) expect(d due) {
	x.mu.Lock()
	for i := range x.alarms {
		if a := &x.alarms[i]; a.queue == d.queue() && d.at.Before(a.next) {
			a.next = d.at
		}
	}
	x.mu.Unlock()
	lock.Signal(x.service.dueSoon)
}

// isWakingLocked reports whether a reminder of an object runs. The caller holds mu.
func (x *slot) isWakingLocked(id string) bool {
	return slices.ContainsFunc(slices.Concat(x.alarms[0].running, x.alarms[1].running), func(d due) bool { return d.id == id })
}

// keepWaking wakes objects at their times, until ctx ends.
func (s *Service) keepWaking(ctx context.Context) {
	for {
		next := storage.LastTime
		for _, x := range s.slots.Slots() {
			for i := range x.alarms {
				if at := x.wakeDue(ctx, &x.alarms[i]); at.Before(next) {
					next = at
				}
			}
		}
		select {
		case <-time.After(s.clock.Until(next)):
		case <-s.dueSoon:
		case <-ctx.Done():
			return
		}
	}
}

// maxPause is the longest time between a failure of Wake and the next attempt.
const maxPause = time.Hour

// How many reminders of a queue run at a time: in all, and of one object, which may be stuck.
const (
	maxWaking      = 16
	maxWakingOfOne = 4
)

// begin counts d as running, unless it runs already or has to wait for others.
func (a *alarm) begin(d due) bool {
	ofSame := 0
	for _, other := range a.running {
		if other.id != d.id {
			continue
		}
		if ofSame++; other.name == d.name || ofSame == maxWakingOfOne {
			return false
		}
	}
	a.running = append(a.running, d)
	return true
}

// wakeDue wakes the objects whose time has come, and returns when to look again.
func (x *slot) wakeDue(ctx context.Context, a *alarm) time.Time {
	now := x.service.clock.Now()
	x.mu.Lock()
	if x.remote.ending.Err() != nil {
		x.mu.Unlock()
		return storage.LastTime // The next node wakes the objects.
	}
	if a.next.After(now) {
		defer x.mu.Unlock()
		return a.next
	}
	a.next = storage.LastTime // WakeAt may set an earlier time from here on.
	room := maxWaking - len(a.running)
	x.mu.Unlock()
	next := storage.LastTime
	for e, err := range x.Range(ctx, a.queue, "") {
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
		isNew := a.begin(d)
		x.mu.Unlock()
		if isNew {
			room--
			x.service.tasks.Go(func() { x.wake(ctx, a, d) })
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if next.Before(a.next) {
		a.next = next
	}
	return a.next
}

// wake wakes an object, and then makes room for the next one.
func (x *slot) wake(ctx context.Context, a *alarm, d due) {
	x.Begin() // If the slot is left meanwhile, it waits for the next time, too.
	name, isOver := x.tryWake(ctx, d)
	x.End()
	x.mu.Lock()
	a.running = slices.DeleteFunc(a.running, func(other due) bool { return other == d })
	if a.next = (time.Time{}); !isOver {
		a.next = x.service.clock.Now().Add(time.Second)
	}
	x.mu.Unlock()
	lock.Signal(x.service.dueSoon)
	x.service.clock.Woke(name)
}

// tryWake calls the method of an object for a reminder, and then sets its next time. isOver is false if the entry of d may still be there.
func (x *slot) tryWake(ctx context.Context, d due) (name string, isOver bool) {
	ctx, end := lease.Bind(ctx, x.Lost)
	defer end(nil)
	o, err := x.hostByID(ctx, d.id)
	if err == errRemoved && d.name != "" { // by a node of an earlier version, which does not know these reminders
		return storeapi.ObjectName(d.id), x.Set(ctx, database.Entry{Key: d.key()}) == nil
	}
	// If this fails, for example, only another version of the program serves the kind. Other objects must not wait for that.
	r, longest, name := &record{slot: x, id: d.id, updating: x.unhosted}, time.Minute, storeapi.ObjectName(d.id)
	if err == nil {
		r, longest, name = &o.record, maxPause, o.kind.Name+"/"+o.key
		if d.name != "" {
			name += " for " + d.name
		}
		if isDue, err := r.beginWake(ctx, d); !isDue {
			return name, err == nil
		}
		answer, release := o.Client.SendCall(ctx, capnp.Send{
			Method: storeapi.WakeMethod, ArgsSize: capnp.ObjectSize{PointerCount: 1},
			PlaceArgs: func(s capnp.Struct) error { return s.SetData(0, []byte(d.name)) },
		})
		_, err = answer.Struct()
		release()
	}
	if ctx.Err() != nil || err == lease.ErrElsewhere || x.Confirm(ctx) != nil { // The next node wakes the object.
		return name, false
	}
	next := func(d due) due { return d.movedTo(d.next) }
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

var errRemoved = errors.New("the object was removed")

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
	if value == nil {
		return nil, errRemoved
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

// A reminderCall is the call of an object for a reminder, from beginWake to afterWake. It may have to wait for other calls.
type reminderCall struct {
	at        time.Time // of the reminder
	hasBegun  bool      // see BeginReminder
	isDropped bool      // The reminder was removed while the call waited.
}

// beginWake records for which time a reminder runs. It returns false if isDue does.
func (r *record) beginWake(ctx context.Context, d due) (isDue bool, err error) {
	r.updating.Lock()
	defer r.updating.Unlock()
	r.settle()
	if isDue, err = r.isDue(ctx, d); isDue {
		if r.running == nil {
			r.running = map[string]reminderCall{}
		}
		r.running[d.name] = reminderCall{at: d.at}
	}
	return isDue, err
}

// BeginReminder is for activation.WithWake. An object without an entry has no reminders: a node of an earlier version has left them behind.
func (r *record) BeginReminder(ctx context.Context, name string) (isSet bool, err error) {
	r.updating.Lock()
	defer r.updating.Unlock()
	call, isCalled := r.running[name]
	now, err := r.readSchedule(ctx)
	if err != nil || !isCalled {
		return false, err
	}
	call.hasBegun = now[name].at.Equal(call.at)
	call.isDropped = !call.hasBegun
	r.running[name] = call
	return call.hasBegun && r.isKept, nil
}

// afterWake changes a reminder after its method has run, unless the object was removed meanwhile.
func (r *record) afterWake(ctx context.Context, d due, next func(due) due) error {
	r.updating.Lock()
	defer r.updating.Unlock()
	r.settle()
	defer r.settle()
	call := r.running[d.name]
	if delete(r.running, d.name); call.isDropped { // If the reminder is there again, it has not come yet.
		return nil
	}
	if isDue, err := r.isDue(ctx, d); !isDue {
		return err
	}
	defer func(was bool) { r.isKept = was }(r.isKept)
	r.isKept = true // If Wake could not run, r may not have read its entry, and must not write a blank one.
	return r.write(ctx, &Changes{reminders: []reschedule{{d.name, next}}})
}

// WakeDue implements clock.Service.
func (s *Service) WakeDue(ctx context.Context) (first time.Time, shares map[string]float64) {
	lock.Signal(s.dueSoon)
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
	first := storage.LastTime
	for _, queue := range []string{dueObjects, dueReminders} {
		for e, err := range x.Range(ctx, queue, "") {
			if err != nil && !storage.IsDamaged(err) {
				return time.Time{}, err
			}
			if at := dueOf(e).at; at.Before(first) {
				first = at
			}
			break
		}
	}
	return first, nil
}
