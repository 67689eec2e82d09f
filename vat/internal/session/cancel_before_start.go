package session

import (
	"cmp"
	"maps"
	"slices"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A forgotten call is a call that must still begin, although its caller has already finished it.
// rpc.capnp, requireEarlyCancellationWorkaround: "if the RPC system receives this Finish message before the original
// call has even been delivered, it should defer cancellation until after delivery." The C++ library before version 1.0
// asks for it in each Finish, and programs may rely on it: they make a call, and drop its promise.
//
// So a forgotten call keeps waiting, and keeps what it waits for alive. When an object gets the call, Work.Canceled
// lists the call. When it is sent to a peer, a Finish with the same request follows.

// forgottenCalls are the calls of a peer that go on although nobody needs them.
type forgottenCalls struct {
	calls  map[*Response]uint64 // with the number of each, which gives their order
	latest uint64               // the latest number
}

// LetBegin lets the call of r begin before it is canceled.
func (r *Response) LetBegin() { r.mustBegin = true }

// MustBegin reports whether the method of a call in Work.Canceled must begin before its context ends.
func (c *Call) MustBegin() bool { return c.Results.mustBegin }

// forget lets the call of r go on, although nobody needs it. It returns false if r can be closed, because another response or
// the peer then lets the call begin.
func (r *Response) forget() (goesOn bool) {
	if r.source != nil {
		r.source.mustBegin = true
		return false
	}
	if r.question != nil { // see releaseQuestion
		return false
	}
	if r.crossing() != nil && r.call == nil { // No object is going to answer it: see crossing.returned.
		return false
	}
	if charge := r.charge; charge != nil && charge.session.forgotten.calls[r] == 0 {
		charge.session.forgotten.latest++
		charge.session.forgotten.calls[r] = charge.session.forgotten.latest
	}
	if r.isRunning() && !r.call.isCanceled {
		r.call.isCanceled, r.vat.work.Canceled = true, append(r.vat.work.Canceled, r.call)
	}
	return true
}

// delayFinish keeps q open if msg may be an early return, which means that the call is still queued at the peer. The original
// caller's Finish may yet set LetBegin, and this vat can only pass that on in its own Finish.
func (q *question) delayFinish(msg *rpc.Message) {
	early := q.s.vat.cfg.EarlyReturns
	if len(early) == 0 || q.response == nil {
		return
	}
	isUnmatched := rpc.IsThirdPartyAnswer(q.id) && q.interfaceID == 0 // Its method is not known yet: see standInFor.
	isPromise := func(d rpc.Descriptor) bool { return d.Kind == rpc.SenderPromise }
	if (early[q.method()] != nil || isUnmatched) && slices.ContainsFunc(msg.Payload.Caps, isPromise) {
		q.response.holdUnfinished(q)
	}
}

// holdUnfinished holds q until r is closed, unless q is nil or r belongs to local code, which never asks a call to begin.
func (r *Response) holdUnfinished(q *question) {
	if q != nil && r.state == responseOpen && (r.Owner == nil || r.crossing() != nil) {
		q.hold()
		r.vat.unfinished[r] = q
	}
}

func (r *Response) releaseUnfinished() {
	if q := r.vat.unfinished[r]; q != nil {
		delete(r.vat.unfinished, r)
		q.mustBegin = q.mustBegin || r.mustBegin
		q.release()
	}
}

// loseForgotten ends the forgotten calls of the peer that still wait: see answer.onSessionLost. Methods end by themselves.
func (s *Session) loseForgotten() {
	inOrder := func(a, b *Response) int { return cmp.Compare(s.forgotten.calls[a], s.forgotten.calls[b]) }
	for _, response := range slices.SortedFunc(maps.Keys(s.forgotten.calls), inOrder) {
		if !response.isRunning() {
			response.mustBegin = false
			response.call.cancel()
			response.Fail(s.err)
		}
	}
}
