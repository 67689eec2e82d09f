package actors

import (
	"context"
	"slices"
	"time"
)

const drainRounds = 8 // hops between objects that a graceful shutdown follows one-way messages for; beyond: later ones may become dead letters

// A Drainer drains a vat's mailboxes during shutdown.
type Drainer struct {
	Supervisor *Supervisor
	// Others is called before each pass over the actors' mailboxes. It returns those of other objects that have work.
	Others func() []Queue

	stuck map[Queue]bool
}

// Drain waits until the calls that are queued now have run, and the messages that these send, for a few hops. It gives
// up permanently on an object that has begun no call within the default StopTimeout. If ctx has a distant deadline,
// Drain leaves that much time for the actors to stop.
func (d *Drainer) Drain(ctx context.Context) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, max(time.Until(deadline)-defaultStopTimeout, defaultStopTimeout))
		defer cancel()
	}
	if d.stuck == nil {
		d.stuck = map[Queue]bool{}
	}
	for range drainRounds {
		for marks := d.mark(); len(marks) > 0; {
			if marks = awaitMarks(ctx, marks); ctx.Err() != nil {
				return
			}
			marks = slices.DeleteFunc(marks, func(m *drainMark) bool {
				d.stuck[m.queue] = !m.hasAdvanced()
				return d.stuck[m.queue]
			})
		}
	}
}

// mark adds a mark to each mailbox that has work.
func (d *Drainer) mark() (marks []*drainMark) {
	queues := d.Others()
	for _, h := range d.Supervisor.Hosts() {
		if h.open.Load() > 0 || h.isWorker() && h.Parent().open.Load() > 0 { // A pool counts its workers' calls.
			queues = append(queues, h.Queue())
		}
	}
	for _, q := range queues {
		if q, ok := q.(vatQueue); ok && !d.stuck[q] {
			m := &drainMark{queue: q, reached: make(chan struct{}), begun: q.Begun()}
			q.AfterMessages(func() { close(m.reached) })
			marks = append(marks, m)
		}
	}
	return marks
}

// A drainMark is an entry at the end of a mailbox.
type drainMark struct {
	queue   vatQueue
	reached chan struct{}
	begun   uint32
}

// hasAdvanced reports whether the object has begun a call since the previous check.
func (m *drainMark) hasAdvanced() bool {
	before := m.begun
	m.begun = m.queue.Begun()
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
