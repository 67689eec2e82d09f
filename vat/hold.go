package vat

import (
	"context"
	"fmt"
	"sync"
)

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

func (h *holds) isHeld() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.n > 0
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
