package session

import (
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// The calls that are pipelined on a forwarded call follow it. If each step of a chain returns an object of another vat, the whole rest
// of the chain would travel to each of them, and each step's markers after it. So a vat that passes a chain on keeps what is deeper than
// chainWindow, until the last step that it has sent returns. The first vat that forwards a chain sends all of it, because most chains end at the next one.

const chainWindow = 4 // pipelined steps of a peer's chain that a vat passes on at a time; beyond: the later steps wait there for results

// shortChain is the depth up to which a chain has no window. Calls that wait for each other in a cycle look like a chain that never ends.
// They must keep moving until a test has found that: see minDepth.
const shortChain = minDepth + 4

// endsWindow reports whether call, which is pipelined on r, is the last step of a chain that this vat sends for now.
func (r *remote) endsWindow(call *Call) bool {
	if r.q == nil || r.q.depth+1 < chainWindow || call.From == nil || call.IsMessage() || call.Method.IsRuntime() {
		return false
	}
	if _, isAttempt := call.Results.Owner.(*attempted); isAttempt || call.Results.depth < r.s.vat.shortChain {
		return false
	}
	a := call.Results.answer
	isFirstForwarding := a != nil && a.kind != answersForwarded && r.q.isForwarded()
	return !isFirstForwarding
}

// sendWindowEnd sends such a call. Its results come back to this vat.
func (r *remote) sendWindowEnd(call *Call) { Attempting(&onlyChoice{r}).Put(call) }

// An onlyChoice is the Chooser of a call that has one destination.
type onlyChoice struct{ to graph.Destination }

func (c *onlyChoice) Next(*Call) (to graph.Destination) {
	if c.to == nil {
		return nil
	}
	to, c.to = c.to.Hold(), nil
	return to
}

func (*onlyChoice) AwaitNext(func()) bool        { return false }
func (*onlyChoice) Copy(rpc.Content) rpc.Content { return nil }
func (*onlyChoice) Ended(bool)                   {}
func (*onlyChoice) Keep() func()                 { return nil }
