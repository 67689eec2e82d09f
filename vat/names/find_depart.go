package names

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/follow"
	"github.com/vatwork/vatwork/vat/ref"
)

// This file keeps the order of a reconnecting reference's calls when it moves.

// depart leaves a host that gets no more calls. It waits for the earlier ones to begin, so that calls on the next host don't
// overtake them. It takes ownership of h, and of last, the reference to which the relay sent them. isSame says that the next
// host has the same object.
//
// answered is called, perhaps twice, when the host has answered or is lost. Streams wait for that, because their items fail with a
// silent host. They don't wait for the items at a host that answers, whose object may be stuck for good.
func (f *finder) depart(ctx context.Context, h *offer, last ref.Ref, isSame bool, answered func()) {
	var onStall follow.OnStall
	if !isSame && !h.isDurable && f.balancer == nil { // Otherwise the next calls enter the same mailbox, or have no order.
		onStall = f.waitOrWithdraw
	}
	awaitBegun := follow.Begun(ctx, last, movePatience, onStall)
	var haveArrived atomic.Bool
	go func() {
		if f.leave(h, last) {
			haveArrived.Store(true)
			answered()
		}
	}()
	if awaitBegun() { // before the next host gets a call, or other calls could overtake those of a stream
		answered()
	} else if onStall != nil && haveArrived.Load() {
		f.relay.NoteStuck()
	}
}

// waitOrWithdraw implements follow.OnStall. A busy object looks like a hung one, so it waits for queued calls as long as that
// delays no other, and withdraws them when the move can't wait any more.
func (f *finder) waitOrWithdraw(ctx context.Context, former ref.Ref, stalled time.Duration) (keepsWaiting bool) {
	mayWait := stalled < withdrawAfter || stalled < longestLeave && !f.drain.HasCalls()
	return follow.Withdraw(ctx, former, f.route, mayWait) > 0 && stalled < longestLeave
}

// longestLeave is how long a former host may take to finish its calls. A node that stops usually waits a shorter time,
// Config.Grace.
const longestLeave = time.Minute

const (
	movePatience  = time.Second     // how long calls on a reference that changes its host wait for a former host that is silent; beyond: they may overtake the earlier ones
	withdrawAfter = 3 * time.Second // how long they wait for earlier calls at a former host that begins none; beyond: those are withdrawn
)

// leave releases h when all calls on it have arrived, or after longestLeave. last is the reference to which the relay sent them.
func (f *finder) leave(h *offer, last ref.Ref) (isInTime bool) {
	ctx, cancel := context.WithTimeout(context.Background(), longestLeave)
	defer cancel()
	follow.Arrived(ctx, last)
	h.release()
	return ctx.Err() == nil
}
