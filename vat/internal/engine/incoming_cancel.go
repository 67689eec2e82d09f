package engine

import (
	"context"
	"sync/atomic"

	"github.com/vatwork/vatwork/vat/internal/turns"
)

// Canceled implements driver.Canceler.
func (m *Incoming) Canceled() {
	if m.call == nil { // The call was refused or forwarded, and m is unused memory: see newIncoming.
		return
	}
	if m.cancel(m.call.MustBegin(), lossOf(m.call)) {
		m.binding.e.After(turns.Func(func() { m.drop(context.Canceled) }))
	}
}

// cancel ends the context of a call whose results nobody needs. If it returns true, the caller must call drop.
func (m *Incoming) cancel(mustRun bool, cause error) (isDropped bool) {
	if mustRun {
		m.isForgotten.Store(true)
		if m.stage.move(waiting, mustBegin) || m.stage.move(starting, mustBegin) {
			return false // Begins ends the context.
		}
	}
	m.cancelBegun(cause)
	return m.stage.move(waiting, dropped)
}

// cancelBegun is cancel for a call that has left its queue.
func (m *Incoming) cancelBegun(cause error) {
	m.interrupt(cause)
	if m.isSubscription() {
		canceledSubscriptions.Add(1)
	}
}

func (m *Incoming) isSubscription() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.hasSubscribed
}

var canceledSubscriptions atomic.Uint64

// CanceledSubscriptions counts the calls in this process that were canceled or revoked after LeaveMailbox. A call is counted
// after its context has ended, and before its revocation is confirmed. So a topic has to check its subscribers' contexts only
// when the count has changed, and not for each value.
func CanceledSubscriptions() uint64 { return canceledSubscriptions.Load() }

// IsForgotten reports whether ctx belongs to a method that runs although its call was canceled: see session.Call.MustBegin. The method
// may forward the call, so the calls that it makes with ctx begin, too. A call begins this way unless its reference is revoked.
func IsForgotten(ctx context.Context) bool {
	m := IncomingOf(ctx)
	return m != nil && m.isForgotten.Load() && (m.bound == nil || m.bound.Err() == nil) && m.unpermitted() == nil
}
