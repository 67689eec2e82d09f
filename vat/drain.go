package vat

import (
	"context"

	"github.com/vatwork/vatwork/actors"
)

// drainMailboxes waits until actors and plain objects have run what is in their mailboxes.
func (v *Vat) drainMailboxes(ctx context.Context) error {
	mailboxes := actors.Drainer{Supervisor: v.supervisor, Others: v.local.BusyReceivers}
	mailboxes.Drain(ctx)
	return nil
}
