package session

import (
	"slices"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A vat that shuts down finishes its calls in rounds. Each round waits only for the calls that were in flight when it
// began, so new traffic can't prolong it. New calls are refused, unless they may be callbacks that those calls wait for.
// Nothing on the wire marks a callback, so mayCallBack has to guess. A wrong guess leaves work for the next round.

// draining is the part of a Core that belongs to its shutdown.
type draining struct {
	Drain
	round          uint8 // 0 until BeginRound. Questions and charges have the round in which they began
	takesCallbacks bool
	refusesLoans   bool
	loans          int // see Lend
}

// Drain has the settings of a shutdown.
type Drain struct {
	Refusal        *rpc.Exception        // the error of refused calls
	IsBackground   func(rpc.Method) bool // the shutdown doesn't wait for such calls; may be nil
	AbortsOwnCalls bool                  // nor for calls of this vat, except one-way and streaming ones
}

// BeginDrain prepares a shutdown. Calls are accepted until BeginRound.
func (v *Core) BeginDrain(d Drain) {
	if v.drain.Refusal == nil {
		v.drain.Drain, v.drain.takesCallbacks = d, true
	}
}

// BeginRound makes the calls in flight those that HasEarlierCalls reports.
func (v *Core) BeginRound() {
	v.drain.round = v.drain.round%255 + 1
	for _, s := range v.sessions {
		s.earlierCalls = s.calls - s.watches
		s.answers.each(func(_ uint32, a *answer) {
			if r := a.response; r != nil && r.charge != nil && r.charge.session == s && s.isBackground(a.method) && v.isEarlier(r.charge) {
				r.charge.round = v.drain.round
				s.earlierCalls--
			}
		})
	}
}

// EndCallbacks ends the guessing. After the loans have ended, only calls that isCallBack reports are accepted.
func (v *Core) EndCallbacks() { v.drain.takesCallbacks = false }

func (v *Core) isEarlier(c *charge) bool { return !c.isWatch && c.round != v.drain.round }

func (s *Session) isBackground(m rpc.Method) bool {
	is := s.vat.drain.IsBackground
	return is != nil && is(m)
}

// isWork reports whether the shutdown waits for q.
func (q *question) isWork() bool {
	return q.isInFlight() && (q.isMessage || !q.s.vat.drain.AbortsOwnCalls) && !q.s.isBackground(q.method())
}

// HasEarlierCalls reports whether a call from before the latest BeginRound is still in flight, in either direction.
func (v *Core) HasEarlierCalls() bool {
	for _, s := range v.sessions {
		if s.earlierCalls > 0 || s.hasQuestion(func(q *question) bool { return q.round != v.drain.round && q.isWork() }) {
			return true
		}
	}
	return false
}

// HasCalls reports whether a call of a peer runs or waits, or a peer has not returned a call of ours. Calls of
// Config.Watched do not count. A forwarded call counts until its caller and its callee have met.
func (v *Core) HasCalls() bool {
	for _, s := range v.sessions {
		if s.HasCalls() {
			return true
		}
	}
	return len(v.absent.answers) > 0
}

// HasCalls is like Core.HasCalls, for one peer.
func (s *Session) HasCalls() bool {
	received := s.calls - s.watches
	if s.vat.drain.AbortsOwnCalls { // Those may be called back without end.
		received = s.earlierCalls
	}
	return received > 0 || s.hasQuestion((*question).isWork)
}

// An OpenCall is a call in flight. One that this vat passes on has the same Results in both sessions.
type OpenCall struct {
	Method  rpc.Method
	Results *Response // may be nil
}

// InFlight returns the calls that HasCalls waits for. It has the zero value for a call of the peer that still runs after
// its Return.
func (s *Session) InFlight() (sent, received []OpenCall) {
	s.questions.each(func(_ uint32, q *question) {
		if q.isWork() {
			sent = append(sent, OpenCall{q.method(), q.response})
		}
	})
	s.answers.each(func(_ uint32, a *answer) {
		if !a.returned && a.method.Interface != 0 && a.method.Interface != s.vat.cfg.Watched {
			received = append(received, OpenCall{a.method, a.response})
		}
	})
	for len(received) < s.calls-s.watches {
		received = append(received, OpenCall{})
	}
	return sent, received
}

// hasQuestion reports whether there is a question q whose results are still to come, and for which is(q) is true.
func (s *Session) hasQuestion(is func(*question) bool) bool {
	return s.questions.has(func(q *question) bool {
		return (q.state == questionOpen || q.isRedirected || q.isForwarding()) && is(q)
	})
}

// IsRefusing reports whether the vat shuts down and expects no callback, so that it needs no new sessions.
func (v *Core) IsRefusing() bool { return v.drain.round > 0 && v.drain.loans == 0 && !v.awaitsPeers() }

// awaitsPeers reports whether there is a call that could lead to a callback.
func (v *Core) awaitsPeers() bool {
	if v.drain.takesCallbacks {
		for _, s := range v.sessions {
			if s.hasQuestion((*question).isWork) {
				return true
			}
		}
	}
	return false
}

// checkDraining returns the exception for a call that the shutdown refuses, or nil. to is the call's target.
func (s *Session) checkDraining(call *Call, msg *rpc.Message, to graph.Destination) error {
	v := s.vat
	if v.drain.round == 0 || v.isWatch(call) { // To a watcher, a refusal would be a loss.
		return nil
	}
	if v.drain.loans > 0 || s.isCallBack(msg.Target) || v.mayCallBack(s, to, v.isEarlier) {
		return nil
	}
	if s.isBackground(msg.Method) && v.awaitsPeers() { // such as the lookup that precedes a callback
		return nil
	}
	if msg.ResultsTo != rpc.Caller { // If this is a tail call, the results go to the caller of a method that has run.
		return v.drain.Refusal.AfterRun()
	}
	return v.drain.Refusal
}

// isCallBack reports whether a call of ours may wait for the peer's calls on target, because it has passed the target.
func (s *Session) isCallBack(target rpc.Target) bool {
	if target.OnAnswer { // It continues an accepted call, unless the answer is that of a Bootstrap.
		a := s.answers.get(target.ID)
		return a == nil || a.kind != answersCall || a.method != rpc.Method{}
	}
	return s.awaitsDial(target.ID) || s.hasQuestion(func(q *question) bool { return slices.Contains(q.params, target.ID) })
}

// mayCallBack guesses whether a call on object is a callback. There are none unless this vat waits for another one.
// An object that is busy with peers' calls, of those that counts reports, is where work enters this vat. So calls on it
// are new work, unless this vat waits for their very sender. from may be nil.
func (v *Core) mayCallBack(from *Session, object graph.Destination, counts func(*charge) bool) bool {
	if !v.awaitsPeers() {
		return false
	}
	if from != nil && from.hasQuestion((*question).isWork) {
		return true
	}
	object = graph.End(object)
	for _, s := range v.sessions {
		if s.calls > s.watches && s.answers.has(func(a *answer) bool {
			r := a.response
			return r != nil && r.isRunning() && r.call.Object == object && r.charge != nil && !r.charge.isWatch && counts(r.charge)
		}) {
			return false
		}
	}
	return true
}

// MayLend reports whether a stopping vat should give object to a peer that has found no other host for its name. A
// loan can't be refused call by call, so a busy object is lent only if isUrgent.
func (v *Core) MayLend(peer rpc.VatID, object graph.Destination, isUrgent bool) bool {
	var from *Session
	if isUrgent {
		from = v.sessions[peer]
	}
	return !v.drain.refusesLoans && v.mayCallBack(from, object, func(*charge) bool { return true })
}

// EndLending makes MayLend report false from now on.
func (v *Core) EndLending() { v.drain.refusesLoans = true }

// Lend accepts all calls until EndLoan, because a reconnecting reference leads here again and must lose none.
func (v *Core) Lend() { v.drain.loans++ }

// EndLoan undoes one Lend.
func (v *Core) EndLoan() { v.drain.loans-- }

// HasOpenSession reports whether peer can be called without a dial.
func (v *Core) HasOpenSession(peer rpc.VatID) bool {
	s := v.sessions[peer]
	return s != nil && s.IsOpen()
}
