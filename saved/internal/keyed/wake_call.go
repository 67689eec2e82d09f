package keyed

import (
	"cmp"
	"context"
	"time"

	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/saved/internal/commit"
)

// A wakeCall is the call of an object for a reminder. Its steps are prepareCall, BeginReminder, RunReminder and finishCall.
type wakeCall struct {
	at    time.Time // of the reminder
	state callState
	begin func() (end func()) // returns nil if the method has to wait

	isFirst     bool // No earlier attempt has reached the method, so moving the reminder abandons no work.
	hasCanceled bool // The method's latest write of its own reminder had the zero time.
}

type callState int

const (
	waiting callState = iota // for other calls on the object, or for a retry
	begun
	dropped  // The reminder was moved or canceled while the call waited, or its object was removed.
	finished // The method's last write also ends the reminder.
)

// prepareCall records for which time a reminder runs. It returns false if isCurrent does.
func (r *record) prepareCall(ctx context.Context, rem reminder, begin func() (end func())) (isSet bool, err error) {
	r.updating.Lock()
	defer r.updating.Unlock()
	r.awaitWrites()
	if isSet, err = r.isCurrent(ctx, rem); isSet {
		if r.calls == nil {
			r.calls = map[string]wakeCall{}
		}
		last := r.calls[rem.name]
		isFirst := !r.schedule[rem.name].isUnfinished() || last.isFirst && last.state == waiting && last.at.Equal(rem.at)
		r.calls[rem.name] = wakeCall{at: rem.at, state: waiting, begin: begin, isFirst: isFirst}
	}
	return isSet, err
}

// BeginReminder is for activation.WithWake. An object without an entry has no reminders: a node of an earlier version has left them behind.
func (r *record) BeginReminder(ctx context.Context, name string) (due time.Time, end func(), err error) {
	r.updating.Lock()
	defer r.updating.Unlock()
	call := r.calls[name]
	all, err := r.readSchedule(ctx)
	if err != nil || call.begin == nil {
		return due, nil, err
	}
	rem := all[name]
	call.state = dropped
	// If the reminder was moved to a time that has come, too, the call stands for that one. Otherwise a busy object might never get to it.
	if rem.at.Equal(call.at) || !rem.at.IsZero() && !rem.at.After(r.slot.service.clock.Now()) {
		call.at, call.state = rem.at, begun
	}
	if call.state == begun && r.state == present {
		end = call.begin()
		if end == nil {
			delete(r.calls, name)
			return due, nil, nil
		}
	}
	r.calls[name] = call
	return rem.due(), end, nil
}

// RunReminder is for activation.WithWake. It holds the method's writes as for a message, and commits them together
// with the end of the reminder, so that they take effect once.
func (o *object) RunReminder(ctx context.Context, name string, method func(context.Context) error) error {
	c := &onceCall{object: o, activation: activation.Of(ctx)}
	c.flush = func() { c.flushEarly(ctx) }
	return c.run(ctx, method, func(failure error) error {
		if failure != nil {
			return c.discard(ctx, failure)
		}
		held := c.finish()
		if held == nil {
			return nil
		}
		return c.activation.StartWrite(ctx, func(ended func(error)) (*commit.Write, error) {
			c.activation.Committing()
			held.reminders, held.ended = append(held.reminders, o.ending(name, held.reminders)), ended
			if c.removes {
				c.activation.Removing(ctx)
				return nil, o.remove(ctx, held)
			}
			return o.start(ctx, held)
		})
	})
}

// ending returns the change that ends the running reminder. It replaces the earlier changes of that reminder in the same write, so it
// applies the last of them first.
func (r *record) ending(name string, earlier []reschedule) reschedule {
	last := func(old reminder) reminder { return old }
	for _, c := range earlier {
		if c.name == name {
			last = c.to
		}
	}
	return reschedule{name, func(old reminder) reminder {
		rem, call := last(old), r.calls[name]
		if call.state != begun || !rem.at.Equal(call.at) { // Another method has canceled it.
			return rem
		}
		call.state = finished
		r.calls[name] = call
		return rem.movedTo(rem.next)
	}}
}

// finishCall changes a reminder after its call has returned, unless the method's last write has done that, or the object was removed.
// isOver is false if the reminder's entry may still be there.
func (r *record) finishCall(ctx context.Context, rem reminder, next func(old reminder) reminder, hasSucceeded bool) (isOver bool, _ error) {
	r.updating.Lock()
	defer r.updating.Unlock()
	r.awaitWrites()
	defer r.awaitWrites()
	call := r.calls[rem.name]
	delete(r.calls, rem.name)
	isMoved := call.state == dropped || !call.at.IsZero() && !call.at.Equal(rem.at)
	isOver = hasSucceeded || !isMoved // The write that has moved it may have failed.
	rem.at = cmp.Or(call.at, rem.at)
	switch {
	case call.state == dropped: // If the reminder is there again, it has not come yet.
		return isOver, nil
	case call.state == finished && hasSucceeded && r.schedule != nil:
		r.removeIfEmpty(ctx)
		return true, nil
	}
	if isSet, err := r.isCurrent(ctx, rem); !isSet {
		if err == nil && call.state != waiting { // It was canceled while it ran, or has ended in a write whose reply was lost.
			r.removeIfEmpty(ctx)
		}
		return isOver && err == nil, err
	}
	if err := wait(r.submit(ctx, &update{reminders: []reschedule{{rem.name, next}}})); err != nil {
		return false, err
	}
	if !hasSucceeded && call.state == waiting && call.isFirst { // The object could not be opened, for example.
		r.calls[rem.name] = wakeCall{at: r.schedule[rem.name].at, isFirst: true}
	}
	r.removeIfEmpty(ctx)
	return true, nil
}

// isCurrent reports whether a reminder from a queue is still set for that time. Otherwise the object has set another time since, or a write that came
// too late has left the entry behind. isCurrent removes that entry: it would wake the object again and again.
func (r *record) isCurrent(ctx context.Context, rem reminder) (bool, error) {
	now, err := r.readSchedule(ctx)
	if err != nil || now[rem.name].at.Equal(rem.at) {
		return err == nil, err
	}
	return false, r.slot.Set(ctx, database.Entry{Key: rem.key()})
}
