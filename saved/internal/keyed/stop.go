package keyed

import (
	"context"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/lifecycle/parts"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
)

func init() {
	stop.DeclareID(stop.Callback, storeapi.WakeMethod.InterfaceID, storeapi.WakeMethod.MethodID)
	stop.DeclareID(stop.Callback, storeapi.ReminderMethod.InterfaceID, storeapi.ReminderMethod.MethodID)
}

// stopping is the part of a Service that belongs to its node's graceful stop.
type stopping struct {
	reminders context.Context // ends when running reminders are interrupted
	handover  context.Context // ends when slots no longer wait for their callers and methods
	deadline  context.Context // ends when they no longer wait for Shutdown methods either

	endReminders, endHandover, endDeadline context.CancelFunc
}

func (s *stopping) init(running context.Context) {
	s.reminders, s.endReminders = context.WithCancel(running)
	s.handover, s.endHandover = context.WithCancel(context.Background())
	s.deadline, s.endDeadline = context.WithCancel(context.Background())
}

// BeginStop implements stop.Participant.Withdraw. From now on, no reminder begins, and each slot moves as soon as it is
// idle and another node wants it.
func (s *Service) BeginStop() { s.slots.RebalanceSoon() }

func (s *Service) isStopping() bool { return parts.Of(s.vat).Stop.Phase() != stop.Serving }

// EndStop makes Leave deactivate the objects at once, because the node has finished their calls or has run out of time.
// Leave then waits for their Shutdown methods until ctx is done.
func (s *Service) EndStop(ctx context.Context) {
	s.endReminders()
	s.endHandover()
	context.AfterFunc(ctx, s.endDeadline)
}

// HasSuccessor reports whether another node wants the slots.
func (s *Service) HasSuccessor() bool {
	s.slots.mu.Lock()
	defer s.slots.mu.Unlock()
	return s.slots.hasOthersLocked()
}
