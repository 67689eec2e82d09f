package session

import (
	"time"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// Vats of 40003adb send no permits. They ask whether a canceled call has ended instead. Delete this file with the support for them.

// cancelTime is how long the cancellation of a call that was passed on gets to reach its host.
const cancelTime = 2 * time.Second

// receiveTrack handles a call of rpc.Track or rpc.TrackAndCancel.
func (s *Session) receiveTrack(msg *rpc.Message) {
	var target *answer
	if msg.Target.OnAnswer {
		target = s.answers.get(msg.Target.ID)
	}
	v, request := s.vat, s.newAnswer(msg.ID, answersCall)
	request.method, request.isTracked, request.releasesParams = msg.Method, true, true
	response := request.response
	done := func() { response.Return(nil, 0, nil) }
	if target == nil || target.response == nil || target.kind == answersAccept || target.isTracked {
		done()
		return
	}
	target.isTracked = true
	r, last := target.response, target.response
	for last.source != nil {
		last = last.source
	}
	ended := func(*rpc.Exception) { v.Later(done) }
	if last.question != nil || last.Delegated() != nil {
		ended = func(*rpc.Exception) { v.setDeadline(deadline{at: v.now + cancelTime, wait: cleanupFunc(done)}) }
	}
	if r.state != responseOpen {
		ended(nil)
	} else if r.WhenEnded(ended); msg.Method == rpc.TrackAndCancel {
		r.Cancel(errCanceled)
	}
}

type cleanupFunc func()

func (cleanupFunc) defers() bool    { return false }
func (cleanupFunc) isCleanup() bool { return true }
func (f cleanupFunc) expire()       { f() }

// cancelCheck returns the method of the health check that follows a Finish. Unlike other calls, it doesn't wait for a promise.
func (v *Core) cancelCheck() rpc.Method { return rpc.Method{Interface: v.cfg.Checked, Ordinal: 0xfff0} }
