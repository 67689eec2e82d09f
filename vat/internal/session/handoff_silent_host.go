package session

import (
	"errors"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A link can fail without an error, and TCP takes a minute to notice. Handoffs and the results of forwarded calls have a second
// route, through the introducer, so they don't wait that long. A peer is silent if it hasn't answered a probe in time, by the
// owner's clock. Handoffs then take their vines, and results are repeated through the forwarder.
//
// Only the Return for one of this vat's own questions is an answer, because no other message proves that both directions work. A call
// may have left before the link failed, though. So once the peer was probed, it has to return the probe or an Accept.
//
// A silent peer may only be slow or paused. So its session stays open, nothing fails, and no call that was sent is sent again.

// silence is a session's state for this.
type silence struct {
	why        *rpc.Exception // the peer is avoided, or nil
	isProbed   bool           // a probe was sent since the latest answer
	isAnswered bool           // see TakeAnswered
}

// errSilent is the cause of Session.silent.
var errSilent = errors.New("the peer is silent")

// TakeAnswered reports whether the peer has answered since the last call.
func (s *Session) TakeAnswered() bool {
	is := s.silence.isAnswered
	s.silence.isAnswered = false
	return is
}

// mayReturnLate reports whether the peer can have received q long before it returns it. A call that returns before its Accept
// is part of that one's refusal.
func (q *question) mayReturnLate() bool {
	return q.interfaceID != 0 && q.pipelined == nil || q.provides > 0
}

// IsSilent reports whether the peer has neither answered nor connected since SetSilent.
func (s *Session) IsSilent() bool { return s.silence.why != nil }

// isResponsive reports whether the session is open, and its peer isn't silent.
func (s *Session) isResponsive() bool { return s.IsOpen() && s.silence.why == nil }

// Probe asks the peer for an answer, unless it has been asked. It reports whether an answer is due.
func (s *Session) Probe() bool {
	if !s.silence.isProbed && s.IsOpen() && s.roomForQuestions(1) == nil {
		s.Bootstrap().Release() // Every vat answers it.
		s.silence.isProbed = true
	}
	return s.silence.isProbed
}

// noteReturn counts a Return as an answer, after that was handled.
func (s *Session) noteReturn(mayBeLate bool) {
	switch {
	case !s.IsOpen():
	case mayBeLate && s.silence.isProbed:
		s.silence.isAnswered = s.silence.why == nil // The probe may be behind uploads, so the peer gets more time.
	default:
		s.silence.isAnswered, s.silence.isProbed = true, false
		if s.silence.why != nil {
			s.endSilence()
			s.answerWaiting()
		}
	}
}

// NoteWorkingLink counts as an answer, because the transport has shown that both directions work.
func (s *Session) NoteWorkingLink() { s.noteReturn(false) }

// endSilence lets the handoffs that have avoided the peer go direct.
func (s *Session) endSilence() {
	s.takePart()
	s.silence.why = nil
	s.RetryDetours()
}

// MayAwaitPeer is a quick test for AwaitsPeer: if it is false, so is that.
func (s *Session) MayAwaitPeer() bool { return s.openAccepts+s.thirdParty.announced > 0 }

// AwaitsPeer reports whether something waits for the peer that could go through a third vat. While it does, the owner
// probes the peer, and calls SetSilent if no answer comes.
func (s *Session) AwaitsPeer() bool {
	return s.openAccepts > 0 && s.questions.hasInflated((*question).awaitsHost) ||
		s.thirdParty.announced > 0 && s.answers.hasInflated((*answer).isUntaken)
}

// SetSilent sends handoffs through their vines, and repeats the results of forwarded calls through their forwarders. Callers use
// the copy that arrives first. The owner calls SetSilent again if AwaitsPeer is true after further messages were sent.
func (s *Session) SetSilent(why error) {
	s.takePart()
	silent := rpc.Disconnect("%v", why)
	silent.Cause = errSilent
	s.silence.why = silent
	s.divertPending()
	s.questions.each(func(_ uint32, q *question) {
		if q.mayFallBack() {
			q.Receive(msgTimer{}) // It is overdue now.
		}
	})
	s.answers.each(func(_ uint32, a *answer) {
		if a.mayRepeat() {
			a.Receive(msgDecline{})
		}
	})
}

// divertPending stops handoffs from waiting for the connection.
func (s *Session) divertPending() {
	var handoffs, others []pendingStart
	for _, p := range s.pending {
		if p.accept != nil && p.accept.hasVine() {
			p.ref.Changing() // before s forgets it
			handoffs = append(handoffs, p)
		} else {
			others = append(others, p)
		}
	}
	s.pending = others
	for _, p := range handoffs {
		p.start(s.silence.why)
	}
}

// The recipient of a handoff.

// awaitsHost reports whether q is an Accept with a vine, and its host should answer soon. Kept results take as long as their call.
func (q *question) awaitsHost() bool {
	a := q.openAccept
	return a != nil && !a.OfCall && a.hasVine()
}

// hasVine reports whether the capability can be called through a third vat. One that is stopping waits for the handoff, but would refuse calls.
func (a *openAccept) hasVine() bool {
	return a.retrieved == nil && !a.from.hasEnded() && a.from.DrainToken() == nil
}

// mayFallBack reports whether q is an Accept that can be given up without loss. Calls that were sent on it may yet run. A retry
// delays no call, and would never succeed on a very slow link.
func (q *question) mayFallBack() bool {
	a := q.openAccept
	return a != nil && a.hasVine() && len(a.sent) == 0 && a.retried == nil
}

// The callee of a forwarded call.

// isUntaken reports whether a is a third-party answer whose caller still waits at the forwarder.
func (a *answer) isUntaken() bool { return a.relayed != nil && a.relayed.state != answerClosed }

// mayRepeat reports whether a is untaken, and has results that the forwarder can deliver. One that is stopping can't proxy
// their capabilities.
func (a *answer) mayRepeat() bool {
	return a.isUntaken() && a.response.state != responseOpen && !a.response.isBypassed() &&
		(len(a.response.caps) == 0 || a.relayed.s.DrainToken() == nil)
}
