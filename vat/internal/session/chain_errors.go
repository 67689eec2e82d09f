package session

import (
	"slices"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A caller's error names the step of its chain that has failed, and that step's host. Usually the order of messages tells both: a Return or
// Resolve precedes the Returns of the calls that were pipelined on it. But the answer to a forwarded call overtakes the forwarder's
// Resolve, and a promise that was handed off is rejected by its new host. So a Return says if its exception is that of a broken target.

// inherit returns the error of c, whose target is broken with err. A local caller sees that for itself.
func (c *Call) inherit(err error) error {
	if c.From == nil || !c.From.has(Vatwork) {
		return err
	}
	e := *exception(err)
	e.IsInherited, e.Cause = true, err
	return &e
}

// exceptionFor returns e as the peer gets it in a Return.
func (s *Session) exceptionFor(e *rpc.Exception) *rpc.Exception {
	if !e.IsInherited || !s.has(Vatwork) {
		return e
	}
	marked := *e
	marked.Details = append(slices.Clip(e.Details), rpc.Inherited)
	return &marked
}

// exceptionIn returns the exception of the Return msg.
func (s *Session) exceptionIn(msg *rpc.Message) *rpc.Exception {
	msg.Exception = msg.Exception.Orphaned(msg.Exception.IsOrphaned() && s.reportsOrphans())
	mark, isDirect := slices.Index(msg.Exception.Details, rpc.Inherited), rpc.IsThirdPartyAnswer(msg.ID)
	if mark < 0 && !isDirect {
		return msg.Exception
	}
	e := *msg.Exception
	if isDirect {
		e.Answerer = s.peer
	}
	if mark >= 0 {
		e.IsInherited, e.Details = true, slices.Concat(e.Details[:mark], e.Details[mark+1:])
	}
	return &e
}

// HostOfFailure returns the host of dest, where a call has failed with e, as far as this vat knows it. It may return nil.
func (v *Core) HostOfFailure(dest graph.Destination, e *rpc.Exception) *Session {
	if s := v.sessions[e.Answerer]; s != nil && IsPromised(dest) {
		return s
	}
	return FinalHostOf(dest)
}

// IsPromised reports whether dest is a promise whose object, as far as this vat knows, doesn't exist yet. An object that
// only waits for its handoff is not.
func IsPromised(dest graph.Destination) bool {
	ref, ok := Behind(graph.BeyondEmbargo(dest), nil).(*graph.Reference)
	if !ok || ref.Awaited() != nil {
		return false
	}
	if r, ok := ref.Via().(*remote); ok && ref.State() == graph.AtPeer {
		return r.q == nil || r.q.openAccept == nil && r.q.onlyRef != awaitsResolve
	}
	return ref.State() == graph.Held && ref.Via() == nil
}
