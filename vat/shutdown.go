package vat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/stop"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// Shutdown stops the vat gracefully. It finishes the calls in flight, in both directions, runs what is in the mailboxes,
// and delivers the one-way messages that it has accepted. Then it stops the actors, waits until peers have accepted the
// references that the vat handed off within the last Limits.Dial, closes the vat, and waits for the Shutdown methods of
// its objects. If ctx is done first, it closes the vat at once. The error wraps the cause of ctx, and counts what was cut
// off.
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
	v.retire(ctx, plan)
	v.local.Stop()

	// 2. Finish accepted work. Callbacks are accepted work, too, and so are new calls that were mistaken for them.
	held := v.finishCalls(ctx, plan)

	// 3. Deliver messages. Names can be looked up until then.
	delivered := v.drainMailboxes(ctx)
	plan.Unpublish()
	err := errors.Join(v.peers.DrainCalls(ctx), held, delivered)

	// 4. Stop the actors, and deliver their last messages. Pickups come last, because a silent peer can use up ctx.
	if err == nil || ctx.Err() == nil { // drainMailboxes leaves time for this.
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

// finishCalls waits for the calls in flight, and takes their callbacks. It returns the error of the holds. Callbacks end a little
// before the deadline of ctx, so that references to lent objects can leave without losing a call.
func (v *Vat) finishCalls(ctx context.Context, plan stop.Plan) (held error) {
	lending, cancel := withReserve(ctx)
	defer cancel()
	for round := range callbackRounds {
		v.peers.FinishRound(lending)
		held = v.holds.wait(lending)
		if round == callbackRounds-1 || lending.Err() != nil {
			v.peers.EndCallbacks()
		}
		v.retire(ctx, plan)
	}
	v.peers.FinishRound(ctx)
	if held != nil {
		held = v.holds.wait(ctx)
	}
	return held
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
		return v.drainMailboxes(ctx) // The actors' Shutdown methods may have sent messages to plain objects.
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

// holds are the calls for which Shutdown waits, besides those of peers.
type holds struct {
	mu    sync.Mutex // guards what follows
	n     int
	ended chan struct{} // closed when n is 0; nil unless Shutdown waits
}

// Hold makes Shutdown wait until release is called, as it waits for peers' calls. Use it for calls that reach the
// program by another route, such as from browsers.
func (v *Vat) Hold() (release func()) {
	h := &v.holds
	h.mu.Lock()
	defer h.mu.Unlock()
	h.n++
	return sync.OnceFunc(func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.n--; h.n == 0 && h.ended != nil {
			close(h.ended)
			h.ended = nil
		}
	})
}

// wait waits until nobody holds the vat.
func (h *holds) wait(ctx context.Context) error {
	h.mu.Lock()
	if h.n == 0 {
		h.mu.Unlock()
		return nil
	}
	if h.ended == nil { // Otherwise another Shutdown waits, too.
		h.ended = make(chan struct{})
	}
	ended := h.ended
	h.mu.Unlock()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		h.mu.Lock()
		defer h.mu.Unlock()
		return fmt.Errorf("%d calls of browsers or of Vat.Hold are in flight: %w", h.n, context.Cause(ctx))
	}
}
