package vat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// Shutdown stops the vat gracefully. It waits until the calls in flight are answered, in both directions, until actors
// have drained their mailboxes, and until plain objects have run their one-way messages. Then it stops the actors,
// waits until peers have accepted the references that the vat handed off within the last Limits.Dial, closes the vat,
// and waits for the Shutdown methods of its objects. If ctx is done first, it closes the vat at once. The error wraps
// the cause of ctx, and says what was left.
//
// Meanwhile, new calls and connections from peers are refused, except for calls on objects that this vat passed in the
// parameters of a call that is still in flight. Local code can still make calls, because running methods may need to.
// Shutdown does not wait for Vat.Watch. Methods that run as long as their clients want need GoUntilShutdown.
func (v *Vat) Shutdown(ctx context.Context) error {
	v.local.Stop()
	err := errors.Join(v.peers.DrainCalls(ctx), v.holds.wait(ctx))
	if err == nil {
		err = v.stopActors(ctx)
	}
	if err == nil {
		// For the last messages of the actors, and for pickups. These come last, because a silent peer can use up ctx.
		err = v.peers.Drain(ctx)
	}
	closeErr := v.Close()
	if err == nil && ctx.Err() == nil {
		if err = v.local.AwaitShutdowns(ctx); err != nil {
			err = fmt.Errorf("the Shutdown method of an object still runs: %w", err)
		}
	}
	return errors.Join(err, closeErr)
}

// stopActors drains the mailboxes, stops the actors, and waits for that.
func (v *Vat) stopActors(ctx context.Context) error {
	if err := v.drainMailboxes(ctx); err != nil {
		return err
	}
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
// use Shutdown to drain them. Close does not wait for objects' methods, including Shutdown. It is idempotent.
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
		return fmt.Errorf("calls of pages in flight: %w", context.Cause(ctx))
	}
}
