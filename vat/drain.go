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

// awaitSent gives the messages in flight a head start before a node leaves its cluster, because a receiver that has never
// heard of the node would refuse it afterwards. The node keeps its names meanwhile, so this gets only a quarter of the time.
func (v *Vat) awaitSent(ctx context.Context) {
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/4)
	defer cancel()
	v.local.AwaitSent(ctx)
}
