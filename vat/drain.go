package vat

import (
	"context"
	"time"
)

const maxStopReserve = 5 * time.Second // the part of a graceful stop's time that draining leaves for Shutdown methods, at most a tenth; beyond: they may not finish

// drainMailboxes waits until accepted calls and messages have run, here or at their receivers. It stops a little before the
// deadline of ctx, or else one stuck method would keep all actors from saving their state.
func (v *Vat) drainMailboxes(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel func()
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-min(time.Until(deadline)/10, maxStopReserve)))
		defer cancel()
	}
	return v.local.Drain(ctx, v.supervisor)
}
