package narrow

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A call that has crossed a branch can continue in a third vat: as a tail call, or on a result that is still a promise. No lease stops it
// there, and only the host can cancel it. So the first such call of a lease waits until the parent knows, and from then on only the host
// can confirm a revocation. If that host is lost, its calls count as orphaned: see session.Membrane.AwaitOrphans.
//
// The announcement covers all branches of a lease. One for each branch would make a shared object wait for a round trip with each new holder.

var (
	_ engine.Lease = (*term)(nil)
	_ engine.Lease = alsoTerm{}
)

// announce tells the parent that calls leave this vat.
func (l *lease) announce() {
	if !l.forwards {
		l.forwards = true
		l.renewSoon()
	}
}

// isAnnounced reports whether the parent has answered the announcement. It needs no turn.
func (l *lease) isAnnounced() bool {
	select {
	case <-l.mayForward:
		return true
	default:
		return false
	}
}

// AwaitForwarding implements engine.Lease.
func (t *term) AwaitForwarding(ctx context.Context) error {
	if l := t.lease; !l.isAnnounced() {
		l.table.local.Loop.Do(turns.Func(l.announce))
		select {
		case <-l.mayForward:
		case <-t.Done():
		case <-ctx.Done():
			return fault.CallerError(ctx)
		}
	}
	if t.Err() != nil { // The parent may have confirmed a revocation before it got the announcement.
		return fault.ErrorOf(context.Cause(t))
	}
	return nil
}

// AwaitForwarding implements engine.Lease.
func (a alsoTerm) AwaitForwarding(ctx context.Context) error {
	if earlier, ok := a.Context.(engine.Lease); ok {
		if err := earlier.AwaitForwarding(ctx); err != nil {
			return err
		}
	}
	return a.term.AwaitForwarding(ctx)
}

// EndForwarding ends each lease that has no forwarded call waiting to start, and tells its parent so. A closing vat calls it before it
// aborts its sessions. Otherwise the parent would treat the vat as lost, and Revoke would take minutes.
func (t *Table) EndForwarding() {
	t.local.Loop.Run(func() {
		for parent, l := range t.leases {
			if l.forwards && !l.hasPendingCalls() {
				l.end(session.ErrShutdown)
				release(callVat(parent, renewMethod, nil, nil, func(capnp.Struct, error) {}))
			}
		}
	})
}

// hasPendingCalls reports whether a call that has crossed a branch of l may yet begin somewhere.
func (l *lease) hasPendingCalls() bool {
	for _, g := range l.guards {
		if g.membrane.HasCanceled() {
			return true
		}
		for call := range g.membrane.Calls() {
			if !engine.WorkOf(call).BehindTailCalls().IsLongLived() {
				return true
			}
		}
	}
	return false
}
