package keyed

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat/kernel"
)

// backlogAge is how long the dashboard reuses the lists of stuck messages and reminders.
const backlogAge = 2 * time.Second

// A statusSource reports a service to the dashboard.
type statusSource struct {
	service *Service

	reading lock.Lock               // guards the fields below
	backlog insightapi.ObjectStatus // has only the messages and reminders
	readAt  time.Time
}

// ShowStatus lets the node's dashboard show the service until it stops.
func (s *Service) ShowStatus() {
	var source insightapi.StatusSource = &statusSource{service: s, reading: lock.New()}
	place := kernel.Attached[insightapi.StatusSource](s.vat)
	place.Store(&source) // The node's previous service may still be there.
	context.AfterFunc(s.running, func() { place.CompareAndSwap(&source, nil) })
}

// ObjectStatus implements insightapi.StatusSource.
func (x *statusSource) ObjectStatus() insightapi.ObjectStatus {
	s, status := x.service, x.readBacklog()
	status.Active, status.MaxActive = uint64(s.countLoaded()), uint64(s.MaxActive)
	if err := s.databaseError(); err != nil {
		status.DatabaseError = err.Error()
	}
	now, _ := s.slots.Owners(s.running, 0) // After an error, no shard has an owner.
	status.Version, status.Shards = now.Version, make([]uint16, storeapi.Slots)
	for i, owner := range now.Owners {
		if owner != "" && !slices.Contains(status.Owners, owner) {
			status.Owners = append(status.Owners, owner)
		}
		status.Shards[i] = uint16(slices.Index(status.Owners, owner) + 1)
	}
	return status
}

// ObjectState implements insightapi.StatusSource.
func (x *statusSource) ObjectState(ctx context.Context, kind, key string) (state insightapi.ObjectState, err error) {
	s, id := x.service, storeapi.KeyID(kind, key)
	owned, has := s.slots.At(storeapi.SlotOf(id))
	if !has {
		return state, cmp.Or(s.databaseError(), s.lacks(storeapi.SlotOf(id)))
	}
	owned.mu.Lock()
	state.IsActive = owned.objects[id] != nil
	owned.mu.Unlock()
	found, err := storage.GetObject(ctx, owned, id)
	if err != nil {
		return state, err
	}
	state.Exists = found != nil && found.Kind != ""
	reminders, err := (&record{slot: owned, id: id}).readSchedule(ctx)
	for _, r := range reminders {
		if at := r.at.UnixNano(); state.ReminderAt == 0 || at < state.ReminderAt {
			state.Reminder, state.ReminderAt = []byte(r.name), at
		}
	}
	return state, err
}

func (x *statusSource) readBacklog() insightapi.ObjectStatus {
	x.reading.Lock()
	defer x.reading.Unlock()
	if time.Since(x.readAt) >= backlogAge {
		b := x.service.courier.Status()
		var isComplete bool
		b.Reminders, isComplete = x.service.overdueReminders()
		b.IsPartial = b.IsPartial || !isComplete
		x.backlog, x.readAt = b, time.Now()
	}
	return x.backlog
}

// countLoaded returns the number of objects in memory.
func (s *Service) countLoaded() (n int) {
	for _, x := range s.slots.Slots() {
		x.mu.Lock()
		n += len(x.objects)
		x.mu.Unlock()
	}
	return n
}

// databaseError returns why the node can't use its database, or nil.
func (s *Service) databaseError() error {
	err := s.slots.Err()
	if cause := s.writability.cause.Load(); err == nil && cause != nil {
		return errcode.Errorf("it does not accept writes: %v", *cause)
	}
	return err
}
