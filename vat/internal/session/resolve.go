package session

import (
	"cmp"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// Moved implements graph.Watcher: the reference that the peer knows as the promise e has moved. The
// peer gets a Resolve, unless e still leads to a promise of this vat. Then the Resolve waits.
//
// If another promise leads through e, it began to watch the same reference after e, and stays behind e
// among the watchers. So when that promise is notified, e already leads elsewhere.
func (e *entry) Moved(*graph.Reference) {
	if e.isClosed() {
		return
	}
	session := e.s
	ref, ok := graph.End(e.to).(*graph.Reference)
	if ok && ref.Contact() == nil && !session.mayAccept(ref.Via()) && session.mustStayPromise(ref, true) { // ref can still move
		ref.Watch(e)
		retrieve(ref)
		return
	}
	e.forgetKey() // rpc.capnp: a resolved promise is not sent again
	e.leadTo(session.sendResolve(e))
}

// sendResolve sends the Resolve of export, which the peer knows as a promise. It returns the destination that it
// described, which the caller must release.
func (s *Session) sendResolve(export *entry) graph.Destination {
	broken, isBroken := graph.End(export.to).(*graph.Broken)
	if err := s.roomFor("", 0, 1); err != nil {
		broken, isBroken = &graph.Broken{Err: err}, true
	}
	if isBroken && graph.Destination(broken) != Null {
		s.send(rpc.Message{Kind: rpc.Resolve, ID: export.id, Exception: exception(broken.Err)})
		return broken
	}
	desc, at := s.describe(export.to, true)
	export.passTo(at)
	if at == graph.Destination(export) {
		panic("session: a promise is resolved to itself")
	}
	for _, id := range exportsIn(desc) {
		next := s.exports.get(id)
		next.introducer = cmp.Or(export.introducer, next.introducer)
	}
	if sessionOf(at) == s && graph.Busy(export.to) != nil {
		s.takePart()
		s.vat.turn.resolves = append(s.vat.turn.resolves, lateResolve{export, desc})
		return at
	}
	s.send(rpc.Message{Kind: rpc.Resolve, ID: export.id, Cap: desc})
	s.sendBroken()
	return at
}

// A lateResolve names a capability of the peer itself, for a promise whose queued calls have yet to be sent there. A peer
// that hasn't called the promise takes no embargo, and calls its own object at once. So the Resolve follows those calls, at
// the end of the turn. For a third vat's capability, the recipient always takes an embargo: see receiveResolve.
type lateResolve struct {
	export *entry
	to     rpc.Descriptor
}

func (v *Core) sendLateResolves() {
	t := &v.turn
	for len(t.resolves) > 0 {
		r := t.resolves[0]
		if !r.export.isClosed() { // Otherwise nothing holds the capability.
			r.export.s.send(rpc.Message{Kind: rpc.Resolve, ID: r.export.id, Cap: r.to})
		}
		t.resolves = t.resolves[1:]
	}
}

// receiveResolve handles a Resolve: "Message type sent to indicate that a previously-sent promise
// has now been resolved to some other object (possibly another promise) -- or broken, or canceled."
func (s *Session) receiveResolve(msg *rpc.Message) {
	imported := s.imports.get(msg.ID)
	if msg.Exception != nil {
		if imported != nil {
			imported.breakOff(msg.Exception)
		}
		return
	}
	if imported == nil || imported.promise == nil {
		// "a Resolve may be received for a promise of which the receiver has no knowledge, because
		// it already released it earlier. In this case, the receiver should simply release the
		// capability to which the promise resolved."
		s.receiveCap(msg.Cap).Release()
		return
	}
	ref := imported.promise
	ref.Hold()
	if msg.Cap.Kind == rpc.ThirdPartyHosted {
		ref.MarkUsed() // for an embargo: the peer's own calls on the promise may still be on their way to the host
	}
	s.switchRoute(ref, msg.Cap)
	if imported.introducer != "" {
		s.setIntroducer(exportsIn(msg.Cap), imported.introducer)
	}
	ref.Release()
}
