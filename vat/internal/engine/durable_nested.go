package engine

import (
	"context"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// This file marks nested calls, and passes the mark on from method to method: see capability.NestedHeader.

var nestedMark = []string{capability.NestedHeader, "1"}

// hasNestedMark reports whether a call has the mark, whoever has set it. caller may be nil.
func hasNestedMark(caller *rpc.CallContext) bool {
	return caller != nil && rpc.IndexOfKey(caller.Metadata, capability.NestedHeader) >= 0
}

// isNested reports whether the call of r is repeated together with its caller, and has no key to prevent that.
func (r *Running) isNested() bool {
	if r.call == nil || !hasNestedMark(r.call.Caller) || capability.IsStableKey(r.call.Caller.IdempotencyKey()) {
		return false
	}
	_, isOutsider := r.caller()
	return !isOutsider
}

// A nestedMethod is the method of a nested call. Its own calls are nested, too, until it returns.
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

// markNested gives c, a call of a method that may run again, the mark if it needs one. c.local.Caller must be set.
func (c *Call) markNested() (err error) {
	key := c.local.Caller.IdempotencyKey()
	if !c.isOfProgram() || capability.IsStableKey(key) {
		return nil
	}
	if m := c.sendingMethod(); key != "" && m != nil && key == m.call.Caller.IdempotencyKey() && !m.isNested() {
		return nil // The method passes its own key on, which is the same in each run.
	}
	isNested, err := c.options.Rerunnable.BeforeCall()
	if !isNested || err != nil {
		return err
	}
	c.ctx = keepTail(callctx.WithImplicit(withoutTail(c.ctx), nestedMark), c.ctx) // A tail call reads its context again.
	c.local.Caller, err = callctx.AddImplicit(c.local.Caller, nestedMark)
	return err
}

// sendingMethod returns the method that makes c, or nil.
func (c *Call) sendingMethod() *Incoming {
	if t, isTail := c.ctx.(tailContext); isTail { // A hook or an interceptor may have replaced the context.
		return t.method
	}
	return IncomingOf(c.ctx)
}
