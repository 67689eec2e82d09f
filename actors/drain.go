package actors

import (
	"context"
	"slices"
	"time"
)

// drainRounds is how often Drain goes through the mailboxes. Actors may send each other messages forever.
const drainRounds = 8

// Drain waits until the calls that are queued now have run, and the messages that these send, for some hops. It stops
// waiting for an actor that has begun no call within the default StopTimeout. If ctx has a distant deadline, Drain leaves
// that much time for the actors to stop.
func (s *Supervisor) Drain(ctx context.Context) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, max(time.Until(deadline)-defaultStopTimeout, defaultStopTimeout))
		defer cancel()
	}
	blocked := map[*Host]bool{}
	for range drainRounds {
		var marks []*drainMark
		for _, h := range s.Hosts() {
			if h.open.Load() > 0 && !blocked[h] {
				m := &drainMark{host: h, reached: make(chan struct{})}
				m.hasAdvanced()
				h.Queue().Do(func() { close(m.reached) })
				marks = append(marks, m)
			}
		}
		for len(marks) > 0 {
			if marks = awaitMarks(ctx, marks); ctx.Err() != nil {
				return
			}
			marks = slices.DeleteFunc(marks, func(m *drainMark) bool {
				blocked[m.host] = !m.hasAdvanced()
				return blocked[m.host]
			})
		}
	}
}

// A drainMark is an entry at the end of a mailbox.
type drainMark struct {
	host    *Host
	reached chan struct{}
	begun   uint32
}

// hasAdvanced reports whether the actor has begun a call since the previous check.
func (m *drainMark) hasAdvanced() bool {
	before := m.begun
	if q, ok := m.host.Queue().(vatQueue); ok {
		m.begun = q.Begun()
	}
	return m.begun != before
}

// awaitMarks waits up to the default StopTimeout, and returns the marks that were not reached.
func awaitMarks(ctx context.Context, marks []*drainMark) []*drainMark {
	ctx, cancel := context.WithTimeout(ctx, defaultStopTimeout)
	defer cancel()
	return slices.DeleteFunc(marks, func(m *drainMark) bool {
		select {
		case <-m.reached:
			return true
		case <-ctx.Done():
			return false
		}
	})
}
