package activation

import (
	"context"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A write that revokes grants affects an activation in two ways. Until its commit, no call begins, because that may have come
// through one of them. After its commit, other nodes may still have such calls. Only the method that has revoked waits for those.

// HoldCalls keeps the activation of the method with ctx from beginning calls until w has ended. ctx may belong to no method.
func HoldCalls(ctx context.Context, w *commit.Write) {
	if a := Of(ctx); a != nil {
		a.revoking.Store(w)
	}
}

// awaitRevocations is called in a call's turn, before its method begins. By its end, the context of a revoked call is done.
func (a *Activation) awaitRevocations(method *methodContext) error {
	if w := a.revoking.Load(); w != nil {
		_ = w.Wait() // An error has broken the activation.
		a.revoking.CompareAndSwap(w, nil)
	}
	// If this call has opened the server, that may have outlasted the lease, and the next host may have revoked its grant.
	if method.activation != nil && capability.IsGranted(method.Context) {
		return a.Object.Lease.Confirm(method.Context)
	}
	return nil
}

// A confirmation is a wait for other nodes. Those of one method form a list.
type confirmation struct {
	wait    func() error
	earlier *confirmation
}

// NeedConfirmation holds back the results and calls of the method with ctx, which may belong to no method, until wait has returned.
// They fail with its error. Several goroutines may call wait.
func NeedConfirmation(ctx context.Context, wait func() error) {
	for c := methodOf(ctx); c != nil; {
		earlier := c.unconfirmed.Load()
		if c.unconfirmed.CompareAndSwap(earlier, &confirmation{wait, earlier}) {
			return
		}
	}
}

func (c *methodContext) awaitConfirmations() error {
	latest := c.unconfirmed.Load()
	if latest == nil {
		return nil
	}
	done := make(chan error, 1)
	go func() {
		for x := latest; x != nil; x = x.earlier {
			if err := x.wait(); err != nil {
				done <- err
				return
			}
		}
		c.unconfirmed.CompareAndSwap(latest, nil)
		done <- nil
	}()
	return kernel.AwaitRevocation(context.WithoutCancel(c.Context), func(ctx context.Context) error { // The revocation may have canceled c.
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}
