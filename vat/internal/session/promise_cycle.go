package session

import (
	"encoding/binary"
	"fmt"

	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// If several vats resolve promises to each other, the promises form a cycle, and calls on it go
// round. So do calls on a promise that is resolved to the result of such a call. Each vat sees only
// its own part. So when a target has received many calls, or is at the end of a long chain of
// results, its vat sends a test ahead of the next call. If the test comes back to the target, or to
// a result of a call on it, the vat breaks the cycle there.

const (
	minCalls = 4 // how many calls a target gets before its vat looks for a cycle
	minDepth = 8 // how many calls lead to a target before its vat looks for a cycle
)

// A cycleState is what results inherit from the target that was called.
type cycleState struct {
	depth uint32     // how many calls it took to get there
	test  *cycleTest // the latest test of the target, or of the target whose call returned it
}

// passTo makes c the state of dest, if that is a new export.
func (c cycleState) passTo(dest graph.Destination) {
	if t, ok := dest.(*target); ok && t.calls == 0 {
		t.cycleState = c
	}
}

// A cycleTest is a test that was sent along the route of a target.
type cycleTest struct {
	target   *target // nil if the test has ended
	id       uint64
	response *Response // held
}

// isRunning reports whether t has not returned.
func (t *cycleTest) isRunning() bool { return t != nil && t.target != nil }

// findCycle counts a call on t. Each time the count has doubled, it looks for a cycle through t.
func (t *target) findCycle(method rpc.Method) {
	if method.Ordinal == builtin.CycleOrdinal {
		return
	}
	t.calls++
	isDue := hasDoubled(t.calls, minCalls) || t.calls == 1 && hasDoubled(t.depth, minDepth)
	if !isDue || t.test.isRunning() {
		return
	}
	if _, isObject := t.to.(*Object); isObject { // It would answer the test at once.
		return
	}
	v := t.s.vat
	id := v.cfg.NewNonce()
	test := &cycleTest{t, binary.LittleEndian.Uint64(id[:]), v.NewResponse(nil)}
	t.test = test
	test.response.whenReturned(test.end)
	t.Put(&Call{Method: rpc.Method{Interface: test.id, Ordinal: builtin.CycleOrdinal}, Results: test.response})
}

// hasDoubled reports whether n is least, or has doubled since.
func hasDoubled(n, least uint32) bool { return n >= least && n&(n-1) == 0 }

// breakCycle breaks the cycle through t if method belongs to a test that has come back there.
func (s *Session) breakCycle(t *target, method rpc.Method) {
	if t.test == nil || method.Ordinal != builtin.CycleOrdinal || method.Interface != t.test.id {
		return
	}
	s.vat.Exceed("rings of promises")
	if vine := vineOf(t); vine != nil {
		t = &vine.target // a Disembargo may come for it
	}
	reason := fmt.Sprintf("%v: vat %s passes calls on, and they come back by way of vat %s", graph.ErrCycle, s.vat.cfg.NameOf(s.vat.cfg.ID), s.name())
	t.leadTo(&graph.Broken{Err: &rpc.Exception{Reason: reason, Cause: graph.ErrCycle}})
}

// end cancels the test, if it has not returned.
func (t *cycleTest) end() {
	t.target = nil
	t.response.Release()
}

// Names can lead to each other, too. The test doesn't find that, because their relays answer it. So calls count the vats whose relays have forwarded them.

const maxHops = 32 // vats whose names or narrowed references forward one call, one after the other; beyond: the call fails

var errNameCircle = &rpc.Exception{Type: rpc.Failed, Reason: fmt.Sprintf(
	"the call probably goes in a circle: %d vats have forwarded it, which is the limit; does a name or a reference from Find lead back to itself?", maxHops)}

// HopsAfterRelay returns Hops for the call with which a relay forwards c.
func (c *Call) HopsAfterRelay() uint8 {
	if c.From == nil || c.Relays > 0 {
		return c.Hops
	}
	return min(c.Hops, maxHops) + 1
}
