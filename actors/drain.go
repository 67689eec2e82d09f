package actors

import (
	"context"
	"slices"

	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/internal/osutil/clock"
)

// A Drainer drains a vat's mailboxes during shutdown.
//
// Deprecated: Use vat.Vat.Shutdown, which also drains plain objects and outgoing messages.
type Drainer struct {
	Supervisor *Supervisor
	// Others is called before each pass over the actors' mailboxes. It returns those of other objects that have work.
	Others func() []Queue
}

// drainHops is how many hops between actors a Drainer follows messages for.
const drainHops = 8

// Drain waits until the calls that are queued now have run, and the messages that these send, for a few hops, or until
// ctx is done.
func (d *Drainer) Drain(ctx context.Context) {
	for range drainHops {
		queues := d.Others()
		for _, h := range d.Supervisor.Hosts() {
			queues = append(queues, h.Queue())
		}
		for _, q := range queues {
			if q, ok := q.(vatQueue); ok && !drainOnce(ctx, q) {
				return
			}
		}
	}
}

// drainOnce waits for the calls and messages that are in a mailbox now. It reports false if ctx is done first.
func drainOnce(ctx context.Context, q vatQueue) bool {
	detached := func() (all []*mailbox.Entry) {
		q.Mailbox().Each(func(x *mailbox.Entry, _ int, at mailbox.Place) {
			if at == mailbox.Detached && x.Kind != mailbox.Callback {
				all = append(all, x)
			}
		})
		return all
	}
	begun := make(chan []*mailbox.Entry, 1)
	q.Do(func() { begun <- detached() })
	select {
	case running := <-begun:
		for slices.ContainsFunc(detached(), func(x *mailbox.Entry) bool { return slices.Contains(running, x) }) {
			if !clock.Sleep(ctx, retryAfter) {
				return false
			}
		}
		return true
	case <-ctx.Done():
		return false
	}
}
