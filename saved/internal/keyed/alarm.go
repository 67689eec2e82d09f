package keyed

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/internal/lock"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// Reminders start a few at a time, so that a backlog doesn't overload the database. One that is still running after
// slowAfter gives up its place, so that it doesn't hold up the others.
const (
	maxWaking      = 16     // reminders that start together in one shard, counting named and unnamed ones separately; beyond: the next ones wait up to 250 ms
	maxWakingOfOne = 4      // such reminders per object; beyond: its next ones wait up to 250 ms
	maxSlowWaking  = 10_000 // reminders per node that have been running for over 250 ms; beyond: further slow ones delay the others in their shard

	slowAfter = 250 * time.Millisecond
)

// An alarm makes the reminders come that are in one of the two queues of a slot.
type alarm struct {
	slot  *slot
	queue string // the prefix of its entries

	mu      sync.Mutex // guards the fields below
	next    time.Time  // when to read the queue again; zero: now
	running []reminder
	slow    map[reminder]bool // those of them that have given up their places
}

// keepWaking wakes objects at their times, until ctx ends.
func (s *Service) keepWaking(ctx context.Context) {
	for {
		next := storage.LastTime
		for _, x := range s.slots.Slots() {
			if now, _ := x.watchPhase(); now != serving || s.isStopping() {
				continue // The next node wakes the objects.
			}
			for _, a := range x.alarms {
				next = earlier(next, a.ring(ctx))
			}
		}
		select {
		case <-time.After(s.clock.Until(next)):
		case <-s.alarmSet:
		case <-ctx.Done():
			return
		}
	}
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// set makes the alarm read its queue at the given time, or before.
func (a *alarm) set(at time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.next = earlier(a.next, at)
	lock.Signal(a.slot.service.alarmSet)
}

// ring starts the reminders whose time has come, and returns when to ring again.
func (a *alarm) ring(ctx context.Context) time.Time {
	now := a.slot.service.clock.Now()
	a.mu.Lock()
	isDue, room := !a.next.After(now), maxWaking-len(a.running)+len(a.slow)
	if isDue {
		a.next = storage.LastTime // Others may set an earlier time while the queue is read.
	}
	a.mu.Unlock()
	next := storage.LastTime
	if isDue {
		next = a.startDue(ctx, now, room)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.next = earlier(a.next, next)
	return a.next
}

// startDue starts up to room reminders that are due, and returns when to read the queue again.
func (a *alarm) startDue(ctx context.Context, now time.Time, room int) time.Time {
	for e, err := range a.slot.Range(ctx, a.queue, "") {
		if err != nil && !storage.IsDamaged(err) {
			return now.Add(time.Second)
		}
		rem := parseReminder(e)
		if rem.at.After(now) {
			return rem.at
		}
		if room == 0 { // The alarm rings again when a reminder has ended.
			break
		}
		if a.admit(rem) {
			room--
			a.slot.service.tasks.Go(func() { a.run(ctx, rem) })
		}
	}
	return storage.LastTime
}

// admit counts a reminder as running, unless it runs already or has to wait for others of its object.
func (a *alarm) admit(rem reminder) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	ofSame := 0
	for _, other := range a.running {
		if other.id != rem.id {
			continue
		}
		if !a.slow[other] {
			ofSame++
		}
		if other.name == rem.name || ofSame == maxWakingOfOne {
			return false
		}
	}
	a.running = append(a.running, rem)
	return true
}

// isWaking reports whether a reminder of the object with an id runs.
func (a *alarm) isWaking(id string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.running, func(rem reminder) bool { return rem.id == id })
}

// run wakes an object, and then makes room for the next one.
func (a *alarm) run(ctx context.Context, rem reminder) {
	s := a.slot.service
	a.slot.Begin() // If the slot is left meanwhile, it waits until the next time is on disk, too.
	late := time.AfterFunc(slowAfter, func() { a.markSlow(rem) })
	name, isOver := a.slot.wake(ctx, rem)
	late.Stop()
	a.slot.End()
	var again time.Time
	if !isOver {
		again = s.clock.Now().Add(time.Second)
	}
	a.mu.Lock()
	a.running = slices.DeleteFunc(a.running, func(other reminder) bool { return other == rem })
	if a.slow[rem] {
		delete(a.slow, rem)
		s.slowWakes.Add(-1)
	}
	a.next = again
	a.mu.Unlock()
	lock.Signal(s.alarmSet)
	s.clock.Woke(name)
}

// markSlow gives the place of a running reminder to the next one.
func (a *alarm) markSlow(rem reminder) {
	s := a.slot.service
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.Contains(a.running, rem) || a.slow[rem] || s.slowWakes.Load() >= maxSlowWaking {
		return
	}
	if a.slow == nil {
		a.slow = map[reminder]bool{}
	}
	s.slowWakes.Add(1)
	a.slow[rem], a.next = true, time.Time{}
	lock.Signal(s.alarmSet)
}

// WakeDue implements clock.Service.
func (s *Service) WakeDue(ctx context.Context) (first time.Time, shares map[string]float64) {
	lock.Signal(s.alarmSet)
	first, share := storage.LastTime, 0.
	for _, x := range s.slots.Slots() {
		wake, wakeErr := x.alarms[wakeQueue].first(ctx)
		named, namedErr := x.alarms[namedQueue].first(ctx)
		if wakeErr != nil || namedErr != nil { // The slot may be moving to another node.
			continue
		}
		first = earlier(first, earlier(wake, named))
		share += 1. / storeapi.Slots
	}
	first = earlier(first, s.courier.nextDue())
	shares = map[string]float64{}
	for kind := range s.Kinds {
		shares[kind] = share
	}
	return first, shares
}

// first returns the time of the first reminder in the queue.
func (a *alarm) first(ctx context.Context) (time.Time, error) {
	for e, err := range a.slot.Range(ctx, a.queue, "") {
		if err != nil && !storage.IsDamaged(err) {
			return time.Time{}, err
		}
		return parseReminder(e).at, nil
	}
	return storage.LastTime, nil
}
