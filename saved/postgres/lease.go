package postgres

import (
	"sync/atomic"
	"time"
)

// Two things protect the entries of a holder. Its lease tells it how long it may run objects without asking the server. Its epoch is a fencing token,
// with which the server refuses writes that come too late all the same.

// A lease is the time for which no other node takes over. All slots of a node share one.
type lease struct {
	takeover time.Duration
	canLapse bool // Queries go on after its end, because a late renewal can show that nobody has taken over: see members.Confirm.
	until    atomic.Pointer[time.Time]
}

// extend records a renewal that was sent at the given time. Other nodes see it later, and wait for Takeover from then on. The lease is a
// tenth shorter, because clocks may run at different speeds.
func (l *lease) extend(sent time.Time) {
	until := sent.Add(l.takeover * 9 / 10)
	l.until.Store(&until)
}

func (l *lease) end() time.Time { return *l.until.Load() }

func (l *lease) isOver() bool {
	until, now := l.end(), time.Now()
	// The monotonic clock may stop while the machine is suspended, and the wall clock can be set back.
	return !now.Before(until) || !now.Round(0).Before(until.Round(0))
}
