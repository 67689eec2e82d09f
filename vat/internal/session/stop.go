package session

import (
	"errors"

	"github.com/vatwork/vatwork/internal/errcode"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// Stopping an entry uses only messages of level 1, and the session goes on. The peer may have sent messages that name
// the entry, so its id stays valid until the peer has acknowledged the end.

// Interrupted is the error code of everything that fails because an entry was stopped: see vat.Interrupted.
const Interrupted = "interrupted"

// Interrupt returns an exception with the code Interrupted.
func Interrupt(reason string) *rpc.Exception {
	code, _ := rpc.DetailOf(errcode.Code(Interrupted))
	return &rpc.Exception{Reason: Interrupted + ": " + reason, Details: []rpc.Detail{code}}
}

func isInterruption(err error) bool { return errors.Is(err, errcode.Code(Interrupted)) }

// Stop ends the entry of a, unless it has ended already.
func (a *Actor) Stop() {
	s := a.s
	if a.isEnded || s.hasEnded() {
		return
	}
	s.takePart()
	a.end()
	switch a.kind {
	case kindQuestion:
		s.questions.get(a.id).stop(Interrupt("the call was canceled in the caller's vat"))
	case kindAnswer:
		s.answers.get(a.id).stop(Interrupt("the call was canceled in the callee's vat"))
	case kindImport:
		s.imports.get(a.id).stop(Interrupt("the reference was dropped in its holder's vat"))
	case kindExport:
		s.revoke(s.exports.get(a.id), Interrupt("the reference was revoked in the vat that exported it"))
	case kindEmbargo:
		s.embargoes.get(a.id).queue.interrupt(Interrupt("the embargo on the reference was stopped"))
	}
}

// Cancel fails the call of r at once, and cancels it wherever it waits or runs. It does nothing if the call has returned.
func (r *Response) Cancel(err error) {
	if r.state != responseOpen {
		return
	}
	if crossing := r.awaitedCrossing(); crossing != nil {
		crossing.cut(err)
		return
	}
	r.enter()
	defer r.Release()
	r.mustBegin = false
	if r.isHere() {
		r.call.cancel()
	}
	if q := r.question; q != nil && q.response == r {
		q.response = nil
	}
	r.Fail(err)
	r.releaseQuestion()
	if source := r.source; source != nil {
		r.source = nil
		source.Release()
	}
}

// stop cancels the call of q, gives up its Accept, or withdraws its provision. A question whose results have arrived,
// or go to another vat, has nothing to cancel.
func (q *question) stop(err *rpc.Exception) {
	switch {
	case q.openAccept != nil:
		q.loseAccept(err)
	case q.pipelined != nil:
		q.pipelined.Results.Cancel(err)
	case q.response != nil:
		q.response.Cancel(err)
	case q.provides > 0 && q.bypassFor == nil:
		q.s.vat.eachVine(q, (*entry).withdraw)
	default: // The Return may have said that a third vat answers.
		for _, awaited := range q.s.vat.awaits {
			if r := awaited.original; r != nil && r.question == q {
				r.Cancel(err)
			}
		}
	}
}

// eachVine calls f for the exports that hold the Provide q.
func (v *Core) eachVine(q *question, f func(*entry)) {
	for _, s := range v.Sessions() {
		s.exports.each(func(_ uint32, export *entry) {
			if export.provide == q {
				f(export)
			}
		})
	}
}

// withdraw ends the provision that the vine e keeps valid. A recipient that has not accepted it calls the vine instead.
func (e *entry) withdraw() {
	if e.provide != nil && e.provide.bypassFor == nil && !e.isExpired {
		e.endIntroduction()
		e.isExpired = true
		e.provide.release()
	}
}

// stop answers the peer with err and cancels the call, or breaks the capability of a parked Accept, or withdraws a provision.
func (a *answer) stop(err *rpc.Exception) {
	if a.kind != answersProvide {
		if a.kind == answersAccept && a.response.state == responseOpen {
			a.interrupt(err)
		} else {
			a.response.Cancel(err)
		}
		return
	}
	provided := a.provided
	a.provided, a.s.provisionsHere = nil, a.s.provisionsHere-len(provided)
	for _, at := range provided {
		a.s.vat.provisions.Withdraw(at, err)
	}
	if !a.returned {
		a.send(rpc.Message{Returns: rpc.Failure, Exception: err})
	}
}

// stop fails all later calls on the import r, and releases it. A vine is released with its last holder, because a
// Disembargo may still have to name it.
func (r *remote) stop(err *rpc.Exception) {
	r.Hold()
	defer r.Release()
	r.stopped = err
	r.breakOff(err)
	if !r.isVine {
		r.sendRelease()
	}
}

// revoke cuts the peer off from the object of export. The peer may know the object under several ids, such as a promise
// and its resolution.
func (s *Session) revoke(export *entry, err *rpc.Exception) {
	object := graph.End(export)
	if _, isBroken := object.(*graph.Broken); isBroken {
		return
	}
	s.hasRevoked = true
	s.exports.each(func(_ uint32, e *entry) {
		if e.revoked == nil && graph.End(e) == object {
			e.revoke(err)
		}
	})
}

// revoke makes e refuse the peer's calls. The route stays for a Disembargo, and for others who share the results in
// which e was sent. If there can be neither, the object is released without waiting for the peer.
func (e *entry) revoke(err *rpc.Exception) {
	_, isPromise := e.key.(*graph.Reference)
	isPromise = isPromise || e.isDeferred
	e.revoked = err
	e.forgetKey()
	e.withdraw()
	if a := e.s.exports.actors[e.id]; a != nil {
		a.end()
	}
	if isPromise {
		e.s.send(rpc.Message{Kind: rpc.Resolve, ID: e.id, Exception: err})
	}
	if e.holds == 1 && !e.isVine() && (isPromise || HostOf(e) == nil) {
		e.leadTo(&graph.Broken{Err: err})
	}
}

// forPeer returns e, or a broken entry if e leads through an export that was revoked from its peer.
func (e *entry) forPeer() *entry {
	if !e.s.hasRevoked {
		return e
	}
	for x, ok := e, true; ok && x.s == e.s; x, ok = x.to.(*entry) {
		if x.revoked != nil {
			return &entry{s: e.s, holds: 1, to: &graph.Broken{Err: x.revoked}}
		}
	}
	return e
}
