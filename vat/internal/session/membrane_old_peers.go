package session

import (
	"errors"

	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// This file finds out when a call has ended at a peer that takes no permits, and answers the same question for vats of 40003adb. Only
// expose, without its rpc.Track, outlasts the support for those.

// expose makes revocations wait until the call of q, which has just been sent without its permits, has ended at the peer.
func (s *Session) expose(q *question, call *Call) {
	if call.Results.state != responseOpen {
		return
	}
	confirm := s.vat.cfg.Lender.Expose(call)
	if confirm == nil {
		return
	}
	open := 2 // the call, and the peer's confirmation
	ended := func(failure *rpc.Exception) {
		if failure.IsOrphaned() || failure != nil && s.hasEnded() && !s.isAborted {
			return
		}
		if open--; open == 0 {
			confirm()
		}
	}
	confirmed := func(failure *rpc.Exception) {
		if failure == nil || failure.Type == rpc.Disconnected { // Otherwise the peer wasn't asked.
			ended(failure)
		}
	}
	call.Results.WhenEnded(func(failure *rpc.Exception) {
		s.vat.Later(func() { // behind the Finish
			ended(failure)
			if !s.has(Vatwork) && failure != nil {
				s.roundTrip(confirmed)
			} else if !s.has(Vatwork) {
				confirmed(nil)
			}
		})
	})
	if s.has(Vatwork) {
		s.sendTrack(q, rpc.Track, confirmed)
	}
}

// roundTrip calls done with nil once the peer has read the earlier messages. It works with any implementation.
func (s *Session) roundTrip(done func(*rpc.Exception)) {
	if r := s.newRequest(func(*rpc.Exception) { done(s.err) }, done); r != nil {
		s.askBootstrap(r, nil)
	}
}

// sendTrack calls method on the peer's answer to q, and passes the outcome to done.
func (s *Session) sendTrack(q *question, method rpc.Method, done func(*rpc.Exception)) {
	r := s.newRequest(done, done)
	if r == nil {
		return
	}
	request := s.ask(nil)
	request.interfaceID, request.ordinal, request.isProbe = method.Interface, method.Ordinal, true
	request.marks |= isUnawaited
	request.count()
	s.send(rpc.Message{Kind: rpc.Call, ID: request.id, Target: rpc.Target{OnAnswer: true, ID: q.id}, Method: method})
	request.carry(r)
}

// newRequest returns a response for one more question, or calls refused and returns nil.
func (s *Session) newRequest(returned, refused func(*rpc.Exception)) *Response {
	if s.hasEnded() {
		refused(s.err)
		return nil
	}
	if err := s.roomForQuestions(1 - s.reserveFor(rpc.Track)); err != nil {
		refused(exception(err))
		return nil
	}
	r := s.vat.NewResponse(nil)
	r.whenReturned(func() {
		returned(r.failure)
		r.Release()
	})
	return r
}

// receiveTrack handles a call of rpc.Track or rpc.TrackAndCancel.
func (s *Session) receiveTrack(msg *rpc.Message) {
	var target *answer
	if msg.Target.OnAnswer {
		target = s.answers.get(msg.Target.ID)
	}
	request := s.newAnswer(msg.ID, answersCall)
	request.method, request.isTracked, request.releasesParams = msg.Method, true, true
	response := request.response
	done := func(doubt *rpc.Exception) {
		if doubt != nil {
			response.Fail(doubt)
		} else {
			response.Return(nil, 0, nil)
		}
	}
	if target == nil || target.response == nil || target.kind == answersAccept || target.isTracked {
		done(nil) // One request for each answer bounds what a peer can make this vat hold.
		return
	}
	target.isTracked = true
	s.vat.track(target.response, msg.Method, done)
	if msg.Method == rpc.TrackAndCancel {
		target.response.Cancel(errCanceled)
	}
}

// track calls done once the call of r has ended, in this vat and in the members that it was passed on to.
func (v *Core) track(r *Response, method rpc.Method, done func(doubt *rpc.Exception)) {
	for r.source != nil && (r.source.crossing() == nil || !r.source.crossing().isCallback) {
		r = r.source
	}
	q := r.question
	if q == nil {
		q = v.pipelined[r]
	}
	switch {
	case r.failure.IsOrphaned():
		done(r.failure)
	case r.Delegated() != nil:
		v.track(r.Delegated(), method, done)
	case q != nil && !q.isWatch && q.state <= questionReturned && q.s.has(Vatwork) && q.s.IsInCluster():
		q.s.sendTrack(q, method, done)
	case r.state == responseOpen:
		r.WhenEnded(func(*rpc.Exception) { v.track(r, method, done) })
	default:
		v.Later(func() { done(nil) })
	}
}

// lossOf returns the error with which s ends now. A member that hasn't aborted s may be cut off, with calls in its queues.
func (s *Session) lossOf(err error) *rpc.Exception {
	loss := disconnected(err).Lost(s.peer)
	return loss.Orphaned(s.IsOpen() && !s.isAborted && !errors.Is(loss, rpc.ErrClosed) && s.reportsOrphans())
}

// cancelCheck returns the method of the health check that follows a Finish. Unlike other calls, it doesn't wait for a promise.
func (v *Core) cancelCheck() rpc.Method {
	return rpc.Method{Interface: builtin.Serving, Ordinal: 0xfff0}
}
