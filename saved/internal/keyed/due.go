package keyed

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat/ref"
)

// A due is a reminder of an object: the one for Wake, or one with a name. Each has an entry in a queue of the slot, in the order of time. The value is
// the number of failed attempts, and then next if there is one. Earlier versions read only the number. They find the object, and lose next if Wake
// succeeds there without setting it again. They would remove entries with a name, so these have a queue of their own.
type due struct {
	id       string
	name     string    // "" for Wake
	at       time.Time // zero if the reminder is not set
	attempts byte      // that have failed
	next     time.Time // replaces at when the method has succeeded
}

const idBytes = 16 // see storeapi.KeyID

func timeBytes(at time.Time) []byte { return binary.BigEndian.AppendUint64(nil, uint64(at.UnixNano())) }
func readTime(b []byte) time.Time   { return time.Unix(0, int64(binary.BigEndian.Uint64(b))) }

// queue returns the prefix of the queue that d is in.
func (d due) queue() string {
	if d.name == "" {
		return dueObjects
	}
	return dueReminders
}

func (d due) key() string { return d.queue() + string(timeBytes(d.at)) + d.id + d.name }

func (d due) value() []byte {
	if d.next.IsZero() {
		return []byte{d.attempts}
	}
	return append([]byte{d.attempts}, timeBytes(d.next)...)
}

// dueOf reads an entry of a queue.
func dueOf(e database.Entry) due {
	rest := e.Key[1:]
	d := due{at: readTime([]byte(rest)), id: rest[8 : 8+idBytes], name: rest[8+idBytes:]}
	if len(e.Value) > 0 {
		d.attempts = e.Value[0]
	}
	if len(e.Value) > 8 {
		d.next = readTime(e.Value[1:])
	}
	return d
}

// movedTo returns the same reminder at another time, without its past.
func (d due) movedTo(at time.Time) due { return due{id: d.id, name: d.name, at: at} }

// set returns what is due after the object has set a time, or has removed it with the zero time.
func (d due) set(at time.Time, call reminderCall) due {
	isRunning := !d.at.IsZero() && d.at.Equal(call.at) && (call.hasBegun || !at.IsZero())
	isUnfinished := d.attempts > 0 || !d.next.IsZero() // The method has begun, and has not succeeded yet.
	if isRunning || isUnfinished && at.After(d.at) {
		d.next = at
		return d
	}
	return d.movedTo(at)
}

// retry returns what is due after a failure of the method.
func (d due) retry(now time.Time, pause time.Duration) due {
	again := d.movedTo(now.Add(pause))
	again.attempts, again.next = min(d.attempts, 254)+1, d.next
	if !d.next.After(again.at) { // One call is enough for both.
		again.next = time.Time{}
		if d.next.After(now) {
			again.at = d.next
		}
	}
	return again
}

// replace returns the entries that put next in place of d, except for the list of reminders with a name.
func (d due) replace(next due) (all []database.Entry) {
	if !d.at.IsZero() {
		all = append(all, database.Entry{Key: d.key()})
	}
	var at []byte
	if !next.at.IsZero() {
		all, at = append(all, database.Entry{Key: next.key(), Value: next.value()}), timeBytes(next.at)
	}
	if d.name == "" && len(all) > 0 {
		all = append(all, database.Entry{Key: wakeTimes + d.id, Value: at})
	}
	return all
}

// A schedule has the reminders of an object that are set, by name.
type schedule map[string]due

// A reschedule changes one reminder.
type reschedule struct {
	name string
	to   func(now due) (next due)
}

// readSchedule returns the reminders of the object.
func (r *record) readSchedule(ctx context.Context) (schedule, error) {
	if r.schedule != nil {
		return r.schedule, nil
	}
	all := schedule{}
	at, err := r.slot.Get(ctx, wakeTimes+r.id)
	if err != nil {
		return nil, err
	}
	if at != nil {
		key := dueObjects + string(at) + r.id
		value, err := r.slot.Get(ctx, key)
		if err != nil && !storage.IsDamaged(err) {
			return nil, err
		}
		all[""] = dueOf(database.Entry{Key: key, Value: value})
	}
	var named storeapi.Reminders
	list, err := r.slot.Get(ctx, reminderLists+r.id)
	if list != nil {
		err = ref.Unmarshal(list, &named)
	}
	if err != nil {
		return nil, err
	}
	for _, e := range named.All {
		d := dueOf(database.Entry{Key: string(e.Key), Value: e.Value})
		all[d.name] = d
	}
	r.schedule = all
	return all, nil
}

// plan returns the schedule after some changes, and the entries that make them.
func (r *record) plan(ctx context.Context, changes []reschedule) (next schedule, entries []database.Entry, err error) {
	now, err := r.readSchedule(ctx)
	if err != nil {
		return nil, nil, unreadForWrite(err)
	}
	next = maps.Clone(now)
	for _, c := range changes {
		old := now[c.name] // If a write has several changes of a reminder, the last one counts.
		old.id, old.name = r.id, c.name
		d, replaced := c.to(old), old.movedTo(next[c.name].at)
		entries = append(entries, replaced.replace(d)...)
		if next[c.name] = d; d.at.IsZero() {
			delete(next, c.name)
		}
	}
	if !slices.ContainsFunc(changes, func(c reschedule) bool { return c.name != "" }) {
		return next, entries, nil
	}
	list, err := next.list()
	return next, append(entries, database.Entry{Key: reminderLists + r.id, Value: list}), err
}

// list returns the value of the entry that has the reminders with a name, or nil if there are none.
func (s schedule) list() ([]byte, error) {
	var named storeapi.Reminders
	for name, d := range s {
		if name != "" {
			named.All = append(named.All, storeapi.Reminder{Key: []byte(d.key()), Value: d.value()})
		}
	}
	if len(named.All) == 0 {
		return nil, nil
	}
	if len(named.All) > MaxReminders {
		return nil, fmt.Errorf("saved: %d reminders of one object: at most %d are allowed", len(named.All), MaxReminders)
	}
	return ref.Marshal(&named)
}

// isDue reports whether the reminder of d is set for d.at. Otherwise the object has set another time since, or a write that came too late has left the
// entry of d behind. isDue removes that entry: it would wake the object again and again.
func (r *record) isDue(ctx context.Context, d due) (bool, error) {
	now, err := r.readSchedule(ctx)
	if err != nil || now[d.name].at.Equal(d.at) {
		return err == nil, err
	}
	return false, r.slot.Set(ctx, database.Entry{Key: d.key()})
}
