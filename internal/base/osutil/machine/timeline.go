package machine

import "log/slog"

// A Timeline records what happens on a simulated machine, in more detail than a production log could afford.
type Timeline interface {
	// Activated, Deactivated and Committed describe a durable object, such as "object/room/plans".
	Activated(object, state string)
	Deactivated(object string)
	Committed(object, changes string, err error)

	// CallFailed reports the error that a caller has got. The IDs are those of the method.
	CallFailed(interfaceID uint64, methodID uint16, err error)

	// Rescheduled reports a committed change of a reminder, which has a unique name here. failure is nil unless it awaits a retry.
	Rescheduled(reminder string, failure *Failure)
	// WatchMessages lets the timeline ask for the machine's failing messages, until end is called. failing must not block.
	WatchMessages(failing func() []Failure) (end func())
}

// A Failure describes a message or a reminder that awaits a retry.
type Failure struct {
	Kind     string // such as "message Account.credit to the kind account"
	Name     string // such as "from account/ada to account/bob"
	Attempts int    // in which its method has failed
	Err      string
}

// SetTimeline sets m's timeline. Call it before m's program starts.
func (m *Machine) SetTimeline(t Timeline) { m.timeline = t }

// TimelineOf returns the timeline for the user of a logger, or nil outside a simulation.
func TimelineOf(log *slog.Logger) Timeline {
	if m := of(log); m != nil {
		return m.timeline
	}
	return nil
}

// NoticeFailure records that the user of a logger has asked why its vat failed. A simulation then takes the failure for
// intended.
func NoticeFailure(log *slog.Logger) {
	if m := of(log); m != nil {
		m.isFailureNoticed.Store(true)
	}
}

// IsFailureNoticed reports whether NoticeFailure was called.
func (m *Machine) IsFailureNoticed() bool { return m.isFailureNoticed.Load() }
