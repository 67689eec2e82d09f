package vat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vatwork/vatwork/internal/stop"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// Shutdown stops the vat gracefully. It finishes the calls in flight, in both directions, runs what is in the mailboxes,
// and delivers the one-way messages that it has accepted. Then it stops the actors, waits until peers have accepted the
// references that the vat handed off within the last Limits.Dial, closes the vat, and waits for the Shutdown methods of
// its objects. If ctx is done first, it closes the vat at once. If ctx has a deadline, the last tenth of the time, at most 5
// seconds, is kept for stopping the actors. The error wraps the cause of ctx, and counts what was cut off.
//
// Meanwhile, local code can still make calls. New calls and connections from peers fail with [NotRun], unless they may
// be callbacks that a call in flight waits for. Shutdown does not wait for Watch. Methods that run as long as their
// clients want need GoUntilShutdown.
func (v *Vat) Shutdown(ctx context.Context) error {
	// This is also the stop sequence of nodes and clients, which add to it with a plan. After ctx is done, the steps that
	// wait for work still run, to count what is left.
	plan := stop.PlanOf(ctx)
	v.peers.BeginDrain(plan.AbortsOwnCalls)

	// 1. Stop attracting work.
	withdrawn := plan.Withdraw(ctx)
	work, cancel := withReserve(ctx) // Otherwise one stuck call would keep all actors from saving their state.
	defer cancel()
	v.retire(work, plan)
	v.local.Stop()

	// 2. Finish accepted work.
	v.finishCalls(work, plan)

	// 3. Deliver messages. Names can be looked up until then.
	var held error
	delivered := v.local.Drain(work, v.supervisor)
	if v.holds.isHeld() {
		held = v.holds.wait(work)
		delivered = v.local.Drain(work, v.supervisor)
	}
	plan.Unpublish()
	err := errors.Join(v.peers.DrainCalls(work), held, delivered)

	// 4. Stop the actors, and deliver their last messages. Pickups come last, because a silent peer can use up ctx.
	if err == nil || ctx.Err() == nil { // The reserve is for this.
		err = cmp.Or(err, v.stopActors(ctx))
		err = cmp.Or(err, v.peers.Drain(ctx))
	}

	// 5. Close the sessions.
	closeErr := v.Close()
	if ctx.Err() == nil {
		if late := v.local.AwaitShutdowns(ctx); late != nil {
			err = errors.Join(err, fmt.Errorf("the Shutdown method of an object still runs: %w", late))
		}
	}
	return errors.Join(withdrawn, err, closeErr)
}

const callbackRounds = 2 // generations of calls that can be called back during a shutdown; beyond: their callbacks are refused, or wait for another host

// finishCalls waits for the calls in flight. Callbacks are accepted work, too, and so are new calls that were mistaken for them.
func (v *Vat) finishCalls(ctx context.Context, plan stop.Plan) {
	defer v.recallInTime(ctx, plan)()
	for round := range callbackRounds {
		v.peers.FinishRound(ctx)
		_ = v.holds.wait(ctx) // Shutdown looks again.
		if round == callbackRounds-1 {
			v.peers.EndCallbacks()
		}
		v.retire(ctx, plan)
	}
	v.peers.FinishRound(ctx)
}

// recallInTime ends all loans a little before the deadline of ctx, so that their references can leave without losing a call.
func (v *Vat) recallInTime(ctx context.Context, plan stop.Plan) (end func()) {
	lending, cancel := withReserve(ctx)
	recalled := make(chan struct{})
	prevent := context.AfterFunc(lending, func() {
		defer close(recalled)
		v.peers.EndLending()
		v.retire(ctx, plan)
	})
	return func() {
		if !prevent() {
			<-recalled
		}
		cancel()
	}
}

const maxStopReserve = 5 * time.Second // the part of a graceful stop's time that is kept for Shutdown methods, at most a tenth; beyond: they may not finish

// withReserve returns a context that ends a little before the deadline of ctx.
func withReserve(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-min(time.Until(deadline)/10, maxStopReserve)))
}

// retirePatience is how long references usually take to leave, at most.
const retirePatience = time.Second

// retire waits until peers' reconnecting references have left. If that takes long, it removes the two causes that would
// last: a long-lived method that blocks its object, and a peer that hangs.
func (v *Vat) retire(ctx context.Context, plan stop.Plan) {
	slow := time.AfterFunc(retirePatience, func() {
		v.local.Stop()
		v.peers.ProbeIdle()
	})
	defer slow.Stop()
	plan.Retire(ctx)
}

// stopActors stops the actors, and waits for that.
func (v *Vat) stopActors(ctx context.Context) error {
	stopped := make(chan struct{})
	v.supervisor.Close(errClosing, func() { close(stopped) })
	select {
	case <-stopped:
		ctx, cancel := withReserve(ctx)
		defer cancel()
		return v.local.Drain(ctx, v.supervisor) // The actors' Shutdown methods may have sent messages to plain objects.
	case <-ctx.Done():
	}
	left := v.supervisor.Hosts()
	if len(left) == 0 {
		return nil
	}
	last := left[len(left)-1]
	return fmt.Errorf("%d actors have not stopped, such as %s: %w", len(left), cmp.Or(last.Holdup(), last.Name()), context.Cause(ctx))
}

var errClosing = rpc.Closing("the vat is closing")

// Close stops the vat immediately: its sessions, its network and its goroutines. Calls in flight fail as disconnected;
// use Shutdown to drain them. Local calls on plain objects go on. Close does not wait for objects' methods, including Shutdown. It is idempotent.
func (v *Vat) Close() error { return v.closing() }

func (v *Vat) close() error {
	v.local.Stop()
	err := v.peers.CloseAll()
	v.end()
	return err
}

// end ends all parts of v except its sessions and its network.
func (v *Vat) end() {
	v.cancel()
	v.local.EndLossWatches()
	v.endRelays()
	v.endGuards()
	if v.offer.shared != nil {
		v.local.Loop.Run(v.offer.shared.Release)
	}
	v.local.Close()
	v.supervisor.Close(errClosing, func() { v.system.Root.Stop(v.root) })
	v.offer.client.Release()
	// ActorSystem.Shutdown is left to the program. It frees nothing, and panics if it is called twice.
}

// Context returns a context that is canceled when Shutdown or Close begins, for goroutines that belong to v. errors.Is
// finds ErrClosed in its cause. Methods that run as long as their clients want use GoUntilShutdown.
func (v *Vat) Context() context.Context { return v.local.Stopping() }

// Done returns a channel that is closed when the vat closes, even if an object's failure closed it.
func (v *Vat) Done() <-chan struct{} { return v.ctx.Done() }

// Err returns the failure that was escalated to the vat. It is nil after an ordinary Close.
func (v *Vat) Err() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.failure
}
