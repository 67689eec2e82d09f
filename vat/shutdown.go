package vat

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// Shutdown waits until the calls in flight are answered, in both directions, and until peers have picked up the references
// that the vat has handed off within the last Limits.Dial. Then it closes the vat.
// If ctx ends first, it closes the vat at once. The error wraps the cause of ctx, and names the peers
// of the calls.
//
// Meanwhile, new calls and connections of peers are refused. Exceptions are calls on objects that
// this vat passed in the parameters of a call that is still open. Local code can still make calls,
// because running methods may need to. Shutdown does not wait for Vat.Watch. Methods that run as
// long as their clients want need GoUntilShutdown.
func (v *Vat) Shutdown(ctx context.Context) error {
	v.local.Stop()
	err := errors.Join(v.peers.Drain(ctx), v.holds.wait(ctx))
	return errors.Join(err, v.Close())
}

// Close ends the vat at once: its sessions, its network and its goroutines. Calls in flight fail as
// disconnected: Shutdown waits for them. Close does not wait for methods of objects. It may be
// called again.
func (v *Vat) Close() error {
	v.closing.Do(func() {
		v.local.Stop()
		v.closeErr = v.peers.CloseAll()
		v.end()
	})
	return v.closeErr
}

// end ends all parts of v except its sessions and its network.
func (v *Vat) end() {
	v.mu.Lock()
	v.cancel()
	v.mu.Unlock()
	v.endRelays()
	v.endGuards()
	v.watches.Wait()
	if v.offer.shared != nil {
		v.local.Loop.Run(v.offer.shared.Release)
	}
	v.local.Close()
	v.endObjects(rpc.Closing("the vat is closing"))
	v.offer.client.Release()
	v.system.Shutdown()
}

// Context returns a context that ends when Shutdown or Close begins, for goroutines that belong to v. errors.Is finds ErrClosed in
// its cause. Methods that run as long as their clients want use GoUntilShutdown.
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

// Hold makes Shutdown wait until release is called, as it waits for the calls of peers. Use it for calls that reach the
// program in another way, as those of web pages do.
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
