package engine

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/core/mailbox"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file keeps subscriptions to topics from filling an actor's mailbox.
//
// Thousands of subscribers may arrive at once, for example after a restart, and nothing in a queued call shows that it is going
// to subscribe. So an actor remembers the methods whose latest call has subscribed, and admits their calls beyond its limit.

const maxSubscribing = 1 << 16 // calls queued at an actor, up to which those that subscribe to a topic are exempt from its limit; beyond: they count

// subscriptions lists the entry points of an object whose latest call has subscribed. The object's mutex guards changes.
type subscriptions struct{ entryPoints atomic.Pointer[[]entryPoint] }

// An entryPoint identifies the code that a call runs.
type entryPoint struct {
	method rpc.Method
	code   uintptr // of the function of Ask, which all share one method; otherwise 0
}

func entryPointOf(c *session.Call) entryPoint {
	p := entryPoint{method: c.Method}
	if d, _ := c.Owner.(*direct); d != nil && d.caller != nil {
		if f, ok := d.caller.function.run.(interface{ Code() uintptr }); ok {
			p.code = f.Code()
		}
	}
	return p
}

// LeaveMailbox frees the place that the call of ctx has in its actor's mailbox, until undo is called. A pool's worker can
// take its next call.
func LeaveMailbox(ctx context.Context) (undo func()) {
	FreeWorker(ctx)
	m := IncomingOf(ctx)
	if m == nil || m.entry.Work == nil {
		return func() {}
	}
	m.mu.Lock()
	m.hasSubscribed = true
	m.mu.Unlock()
	if m.entry.Kind != mailbox.Call {
		return func() {}
	}
	m.binding.setSubscribing(entryPointOf(m.call), true)
	return m.binding.box.Exempt()
}

// expects reports whether c is expected to subscribe, and so is exempt from the limit.
func (s *subscriptions) expects(o *object, c *session.Call) bool {
	all := s.entryPoints.Load()
	return all != nil && slices.Contains(*all, entryPointOf(c)) && o.box.Counts().Queued < maxSubscribing
}

// noteSuccess ends the exemption of a method that has succeeded without subscribing.
func (s *subscriptions) noteSuccess(m *Incoming) {
	if s.entryPoints.Load() != nil && !m.isSubscription() {
		m.binding.setSubscribing(entryPointOf(m.call), false)
	}
}

func (o *object) setSubscribing(p entryPoint, is bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	var all []entryPoint
	if old := o.subscriptions.entryPoints.Load(); old != nil {
		all = slices.DeleteFunc(slices.Clone(*old), func(x entryPoint) bool { return x == p })
	}
	if is {
		all = append(all, p)
	}
	o.subscriptions.entryPoints.Store(&all)
}
