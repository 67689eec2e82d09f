package activation

import (
	"context"

	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/lease"
)

// WhileClosed shuts the server down after the calls that are queued, and calls f before the next server is opened.
// Methods that still run, because they have called vat.Go, fail as disconnected and can't write any more.
func (o *Object) WhileClosed(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	run := func() { done <- o.closeAndCall(ctx, f) }
	if !o.InTurn(run) { // The actor has ended.
		run()
	}
	select {
	case err := <-done:
		return err
	case <-o.Lease.Lost.Done():
		return lease.ErrElsewhere
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (o *Object) closeAndCall(ctx context.Context, f func() error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if o.isForgotten {
		return exception.Disconnected("the object was released")
	}
	if err := o.Lease.BeginServer(); err != nil { // The slot must not move before f has returned.
		return err
	}
	defer o.Lease.EndServer()
	if o.active != nil && o.running > 0 {
		o.active.fail(exception.Disconnected("the object was closed, because an operator replaces its state"))
	}
	o.closeLocked()
	return f()
}
