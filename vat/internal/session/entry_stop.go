package session

import (
	"errors"

	"github.com/vatwork/vatwork/internal/base/errcode"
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
		s.questions.get(a.id).Receive(msgStop{})
	case kindAnswer:
		s.answers.get(a.id).Receive(msgStop{})
	case kindImport:
		s.imports.get(a.id).Receive(msgStop{})
	case kindExport:
		s.exports.get(a.id).Receive(msgStop{})
	case kindEmbargo:
		s.embargoes.get(a.id).Receive(msgStop{})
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

// withdrawVines makes the exports that hold the Provide q give it up.
func (v *Core) withdrawVines(q *question) {
	for _, s := range v.Sessions() {
		s.exports.each(func(_ uint32, e *export) {
			if e.provide == q {
				e.Receive(msgWithdraw{})
			}
		})
	}
}
