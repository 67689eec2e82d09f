package actors

import (
	"context"

	"github.com/vatwork/vatwork/internal/mailbox"
)

// A Drainer drains a vat's mailboxes during shutdown.
//
// Deprecated: Use vat.Vat.Shutdown, which also drains plain objects and outgoing messages.
type Drainer struct {
	Supervisor *Supervisor
	// Others is called before each pass over the actors' mailboxes. It returns those of other objects that have work.
	Others func() []Queue
}

// Drain waits until the calls that are queued now have run, and the messages that these send, for a few hops, or until
// ctx is done.
func (d *Drainer) Drain(ctx context.Context) {
	mailbox.Drain(ctx, func() (all []*mailbox.Mailbox) {
		for _, q := range d.Others() {
			if q, ok := q.(vatQueue); ok {
				all = append(all, q.Mailbox())
			}
		}
		for _, h := range d.Supervisor.Hosts() {
			all = append(all, h.mailbox())
		}
		return all
	})
}
