package engine

import (
	"github.com/vatwork/vatwork/internal/core/capability/meter"
)

// This file makes one trace of a pipelined chain whose context has none. The first step makes the sampling decision, and each later one
// is a child of the step that returns its target.

func (c meteredCall) isInChain() bool { return len(c.pipelined) > 0 || c.to.step.Load() != nil }

// chainTrace returns the parent of c's span. isChained is false if that comes from c's context.
//
// A step may return before the next one is made, so the first call after its end still joins it, and so does a stream before that call.
// Later ones don't: a program may keep the reference for days.
func (c meteredCall) chainTrace() (parent meter.Trace, isChained bool) {
	s := c.to.step.Load()
	if s != nil && s.call == nil && s.failure == nil && c.mode != streamed && !c.to.step.CompareAndSwap(s, nil) {
		s = nil
	}
	if parent = meter.TraceOf(c.ctx); parent.IsDecided() {
		return parent, false
	}
	if s != nil && s.trace != nil {
		parent = *s.trace
	}
	return parent, true
}

var untracedChain = &meter.Trace{IsUntraced: true}

// passTrace makes t the parent of the calls that are pipelined on c.
func (c meteredCall) passTrace(t meter.Trace) {
	switch {
	case len(c.pipelined) == 0:
	case t.HasIDs():
		c.pipelined[0].step.trace = new(t)
	case t.IsUntraced:
		c.pipelined[0].step.trace = untracedChain
	}
}
