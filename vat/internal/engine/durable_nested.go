package engine

import (
	"context"
	"errors"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/callctx"
)

// This file marks nested calls, and passes the mark on from method to method: see capability.NestedHeader.

var nestedMark = []string{capability.NestedHeader, "1"}

// isNested reports whether the call of m is repeated together with its caller, and has no key to prevent that.
func (m *nestedMethod) isNested() bool {
	r := (*Running)(m)
	if r.call == nil || !hasNestedMark(r.call.Caller) || capability.IsStableKey(r.call.Caller.IdempotencyKey()) {
		return false
	}
	_, isOutsider := r.caller()
	return !isOutsider
}

// A nestedMethod is a method whose call may be nested. If it is, so are its own calls, until it returns.
type nestedMethod Running

// BeforeCall implements capability.Rerunnable.
func (m *nestedMethod) BeforeCall() (isNested bool, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.hasEnded, nil
}

// IsNested reports whether ctx is the context of a nested call's method, and that hasn't returned.
func IsNested(ctx context.Context) (is bool) {
	if m, ok := callctx.OptionsOf(ctx).Rerunnable.(*nestedMethod); ok {
		is, _ = m.BeforeCall()
	}
	return is
}

// errNestedMessage stands in for the refusal of a message's or an item's write, which its sender would never learn of.
var errNestedMessage = errors.New("a keyed method, a message or a reminder can run again, so it can't send a one-way message or a stream item " +
	"to a durable object: use saved.Send, or make a call with an idempotency key that is the same in each run")

// A repeatedCall is a Call that the runtime may make again, by running its method again or in vat.RetryWithKey.
type repeatedCall struct{ *Call }

// markNested gives c the mark if it needs one. c.local.Caller must be set.
func (c repeatedCall) markNested() (err error) {
	key := c.local.Caller.IdempotencyKey()
	if c.options.Rerunnable == nil || c.raw != nil && c.raw.IsForwarded || capability.IsStableKey(key) {
		return nil
	}
	if m := c.sendingMethod(); key != "" && m != nil && key == m.call.Caller.IdempotencyKey() && !(*nestedMethod)(&m.Running).isNested() {
		return nil // The method passes its own key on, which is the same in each run.
	}
	isNested, err := c.options.Rerunnable.BeforeCall()
	if !isNested || err != nil {
		return err
	}
	if c.mode.waitsForRoom() {
		_, mayBeCallback := c.options.Rerunnable.(*nestedMethod) // Its object may have no way to use saved.Send.
		if label := c.to.Label(); !mayBeCallback && label != nil && label.IsDurable() {
			return errNestedMessage
		}
		return nil // Its sender might never learn that its work was refused. Like any outside effect, it is repeated with its method.
	}
	c.ctx = keepTail(callctx.WithImplicit(withoutTail(c.ctx), nestedMark), c.ctx) // A tail call reads its context again.
	c.local.Caller, err = callctx.AddImplicit(c.local.Caller, nestedMark)
	return err
}
