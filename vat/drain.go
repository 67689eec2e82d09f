package vat

import (
	"context"
	"time"
)

const maxStopReserve = 5 * time.Second // the part of a graceful stop's time that is left for references to move and for Shutdown methods, at most a tenth; beyond: they may not finish

// drainMailboxes waits until accepted calls and messages have run, here or at their receivers. It stops a little before the
// deadline of ctx, or else one stuck method would keep all actors from saving their state.
func (v *Vat) drainMailboxes(ctx context.Context) error {
	ctx, cancel := withReserve(ctx)
	defer cancel()
	return v.local.Drain(ctx, v.supervisor)
}

// withReserve returns a context that ends a little before the deadline of ctx.
func withReserve(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-min(time.Until(deadline)/10, maxStopReserve)))
}
