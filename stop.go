package vatwork

import (
	"context"
	"errors"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/machine"
	"github.com/vatwork/vatwork/internal/node/health"
	"github.com/vatwork/vatwork/vat"
)

// ErrClosed is returned by calls after their node has closed. Test for it with errors.Is, and don't retry.
var ErrClosed = vat.ErrClosed

// errEnded is the cause of Node.Context. Its type tells callers to try again, at the next host.
var errEnded = error(&exc.Exception{Type: exc.Disconnected, Cause: stoppingError{}})

type stoppingError struct{}

func (stoppingError) Error() string { return health.ErrStopping.Error() }
func (stoppingError) Unwrap() error { return ErrClosed }

// Context returns a context that is canceled when the node begins to stop, because Close was called, Run's context is
// done or the node failed. Use it for goroutines tied to the node. Long-lived methods should use vat.GoUntilShutdown.
func (n *Node) Context() context.Context { return n.ctx }

// Run serves until ctx is done or the node fails, and then closes the node. It returns the cause of the failure, or nil
// after a clean shutdown.
func (n *Node) Run(ctx context.Context) error {
	var failure error
	select {
	case <-ctx.Done():
	case <-n.vat.Done():
		failure = n.vat.Err()
	case failure = <-n.failed:
	}
	if failure != nil {
		n.log.Error("node failed", "err", failure)
	}
	return errors.Join(failure, n.Close())
}

// BeforeStop registers f to run when the node begins to stop, while it is still a cluster member and accepts calls, so
// f can move work to other nodes. The node waits for f, which should return when ctx expires after Config.Grace. If the
// node is already stopping, f runs immediately.
func (n *Node) BeforeStop(f func(ctx context.Context)) {
	hook := func(ctx context.Context) { machine.Hook(n.log, nil, func() { f(ctx) })() }
	n.mu.Lock()
	isLate := n.hasBegunStop
	if !isLate {
		n.beforeStop = append(n.beforeStop, hook)
	}
	n.mu.Unlock()
	if isLate {
		hook(context.Background())
	}
}

// callBeforeStop calls all functions of BeforeStop at the same time.
func (n *Node) callBeforeStop(grace time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	n.mu.Lock()
	n.hasBegunStop = true
	n.mu.Unlock()
	var calls sync.WaitGroup
	for _, f := range n.beforeStop { // It no longer changes.
		calls.Go(func() { f(ctx) })
	}
	calls.Wait()
}

// Close shuts the node down gracefully. It leaves the cluster, moves reconnecting references to other hosts (see Find),
// rejects new calls, and gives calls in flight Config.Grace to finish. Longer calls are aborted, and unresponsive
// members will consider the node failed; both are logged, not returned as errors. Close returns once the node has fully
// stopped, and is idempotent.
func (n *Node) Close() error { return n.close() }

func (n *Node) shutDown() error {
	grace := max(n.cfg.Grace, 0)
	if machine.HasCrashed(n.log) {
		grace = 0
	}
	n.log.Info("node stopping", "grace", grace)
	n.callBeforeStop(grace)
	n.isStopping.Store(true)
	n.stop(errEnded)
	n.member.SaveExpulsions() // Readmissions by other members are not saved yet.
	leave := n.Member().Leave(context.Background())
	if errors.Is(leave, context.DeadlineExceeded) {
		n.log.Warn("no other member knows yet that this node has left: they will take it for dead", "err", leave)
		leave = nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	n.retire(ctx, grace/2) // The other half is for calls in flight.
	n.registry.Close()
	err := n.vat.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		n.log.Warn("calls in flight cut off", "grace", grace, "err", err)
		err = nil
	}
	return errors.Join(leave, err, n.tearDown())
}

// retire moves live references from objects of this node to other hosts.
func (n *Node) retire(ctx context.Context, longest time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, longest)
	defer cancel()
	n.registry.Retire(ctx)
	if ctx.Err() != nil {
		n.log.Warn("live references still lead here: methods without vat.Go keep their objects busy, or their vats do not answer", "waited", longest)
	}
}

// tearDown ends all parts that have started, without waiting for calls.
func (n *Node) tearDown() error {
	var errs []error
	if n.web != nil {
		errs = append(errs, n.web.Close())
	}
	if n.page != nil {
		n.page.Close()
	}
	if n.registry != nil {
		n.owners.Close()
		n.registry.Close()
	}
	n.hideAll()
	if n.vat != nil {
		errs = append(errs, n.vat.Close()) // It also closes the network and the control socket.
	} else {
		if n.network != nil {
			errs = append(errs, n.network.Close())
		}
		if n.control != nil {
			errs = append(errs, n.control.Close())
		}
	}
	errs = append(errs, n.calls.Close())
	n.tasks.Wait()
	if n.member != nil {
		errs = append(errs, n.member.Close())
	}
	if n.folder != nil {
		errs = append(errs, n.folder.Close())
	}
	return errors.Join(errs...)
}
