package engine

import "slices"

// A client's stop doesn't wait for the results of its own calls, because their callers get an error. This file finds the calls
// that have no such caller.

// unawaitedCalls has the open calls that return references or run in Start, if they went through the loop. It belongs to the loop.
type unawaitedCalls struct{ open map[*Call]struct{} }

func (all *unawaitedCalls) add(c *Call) {
	if len(c.pipelined) == 0 && c.options.Sent == nil || !c.mode.isAwaited() && c.mode != unawaited || isOwn(c.local.Method) {
		return
	}
	if all.open == nil {
		all.open = map[*Call]struct{}{}
	}
	all.open[c], c.isListed = struct{}{}, true
}

func (all *unawaitedCalls) remove(c *Call) {
	if c.isListed {
		delete(all.open, c)
	}
}

// Unawaited counts the open calls whose failure nobody is about to receive, in a turn.
func (e *Engine) Unawaited() (n int) {
	for c := range e.unawaited.open {
		if c.isUnawaited() {
			n++
		}
	}
	return n
}

func (c *Call) isUnawaited() bool {
	if len(c.pipelined) > 0 {
		return !slices.ContainsFunc(c.pipelined, pipelined.isUsed)
	}
	t, _ := c.ctx.Value(taskKey{}).(*task)
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.isAwaited
}
