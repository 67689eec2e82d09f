package session

import (
	"errors"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A disembargo is a Disembargo on its way through this vat, behind the calls that took the same route.
type disembargo struct {
	from    *Session // whose peer has sent it
	context rpc.Context
	id      uint32    // of a SenderLoopback
	embargo string    // of an AcceptEmbargo
	provide *question // of an AcceptEmbargo: the Provide, or the call with kept results, that it belongs to
}

// Fail implements graph.Message. If a SenderLoopback cannot go back to its sender, the session
// ends: the peer must neither wait forever nor continue as if the Disembargo had arrived. If
// breakCycle or Actor.Stop has broken the route, the Disembargo still arrives: all calls before it have failed.
func (m *disembargo) Fail(err error) {
	switch {
	case m.context == rpc.SenderLoopback && !errors.Is(err, graph.ErrCycle) && !isInterruption(err):
		m.from.Abort(err)
	case m.context == rpc.SenderLoopback:
		m.from.passDisembargo(m, rpc.Target{})
	case m.provide != nil:
		m.provide.s.passDisembargo(m, rpc.Target{})
	}
}

// WaitAt implements graph.Message. A SenderLoopback never waits: the peer sends one only for a
// promise that has resolved to a capability of its own, and such a promise leads there at once. If a
// SenderLoopback waited, it could keep alive a call that nobody needs.
func (m *disembargo) WaitAt(ref *graph.Reference) bool {
	if m.context == rpc.SenderLoopback || m.from.vat.CheckWaiting(callsAt(ref)-reservedCalls) != nil {
		m.Fail(errStrayDisembargo)
		return false
	}
	return true
}

// passDisembargo forwards m to the peer of s, as a Disembargo for target.
func (s *Session) passDisembargo(m *disembargo, target rpc.Target) {
	switch {
	case m.context == rpc.SenderLoopback && m.from != s:
		m.Fail(errStrayDisembargo)
	case m.context == rpc.SenderLoopback:
		s.send(rpc.Message{Kind: rpc.Disembargo, Context: rpc.ReceiverLoopback, Target: target, ID: m.id})
	case m.provide == nil: // the contact was forwarded
		s.sendAcceptEmbargo(target, m.embargo)
	case m.provide.s == s && m.provide.state < questionFinished: // otherwise the Accept fails
		s.sendAcceptEmbargo(rpc.Target{OnAnswer: true, ID: m.provide.id}, m.embargo)
	}
}

// sendAcceptEmbargo sends a Disembargo that ends the embargo of an Accept at a third vat.
func (s *Session) sendAcceptEmbargo(target rpc.Target, embargo string) {
	s.send(rpc.Message{Kind: rpc.Disembargo, Context: rpc.AcceptEmbargo, Target: target, Embargo: embargo})
}

// receiveDisembargo routes a Disembargo: "Message sent to indicate that an embargo on a
// recently-resolved promise may now be lifted."
func (s *Session) receiveDisembargo(msg *rpc.Message) error {
	if msg.Context == rpc.ReceiverLoopback {
		e := s.embargoes.get(msg.ID)
		if e == nil {
			return faultNoEmbargo(msg.ID)
		}
		e.Receive(msgDisembargo{msg})
		return nil
	}
	if err := s.checkTarget(msg.Target); err != nil {
		return err
	}
	if !msg.Target.OnAnswer {
		s.exports.get(msg.Target.ID).Receive(msgDisembargo{msg})
	} else if a := s.answers.get(msg.Target.ID); a != nil {
		a.Receive(msgDisembargo{msg})
	} else { // The answer was returned with noFinishNeeded.
		s.target(msg.Target).putDisembargo(msg)
	}
	return nil
}

func faultNoEmbargo(id uint32) error { return fault("Disembargo %d, which was not asked for", id) }

// putDisembargo sends the peer's Disembargo behind its calls on t: back to the peer, or on to the capability's host.
func (t *target) putDisembargo(msg *rpc.Message) {
	if msg.Context == rpc.SenderLoopback {
		t.Put(&disembargo{from: t.s, context: msg.Context, id: msg.ID})
	} else if vine := vineOf(t); vine != nil {
		vine.target.Put(&disembargo{from: t.s, context: msg.Context, embargo: msg.Embargo, provide: vine.provide})
	} else {
		t.s.Abort(fault("Disembargo for a capability that is not at a third vat"))
	}
}
