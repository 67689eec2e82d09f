package session

import (
	"time"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// This file decides when a recipient stops waiting for the answer to its Accept.

// checkAccept gives the Accept q up if its host has not answered in time. It runs with each Tick.
func (q *question) checkAccept() {
	if q.openAccept == nil { // a turn has failed
		return
	}
	if err := q.overdue(); err != nil {
		q.loseAccept(err)
		return
	}
	q.openAccept.probeVine()
	q.openAccept.deadline = q.s.vat.await("", 0, func() { q.Receive(msgTimer{}) })
}

// overdue returns why the Accept q is given up, or nil. The results of a call take as long as the
// call, so their host is only asked for a sign of life.
func (q *question) overdue() *rpc.Exception {
	session, limits := q.s, &q.s.vat.cfg.Limits
	if session.silence.why != nil && q.mayFallBack() {
		return session.silence.why
	}
	if a := q.openAccept; a.vineProbe != nil && session.heardAt >= a.since+vineProbeEvery {
		if e := a.vineProbe.failure; e != nil && e.Type == rpc.Disconnected {
			return rpc.Disconnect("its introducer has lost it: %v", e)
		}
	}
	what, waits := "no answer", session.vat.now-q.openAccept.since
	if q.openAccept.OfCall {
		if waits >= limits.Results {
			session.vat.Exceed("Results")
			return rpc.Disconnect("the call has not ended within %v: Limits.Results", limits.Results)
		}
		what, waits = "no sign of life", min(waits, session.vat.now-session.heardAt)
		if waits >= limits.Handoff {
			session.Probe()
		}
	}
	if waits < limits.Dial+limits.Handoff {
		return nil
	}
	session.vat.Exceed("Handoff")
	return rpc.Disconnect("%s within %v: Limits.Dial and Limits.Handoff", what, limits.Dial+limits.Handoff)
}

const vineProbeEvery = time.Second

// probeVine finds out whether the introducer still has the capability. If its session with the host has ended, as when the host has
// restarted, the Accept waits for a Provide that never comes. The host can't tell that from one that is late.
func (a *openAccept) probeVine() {
	v := a.from.vat
	if v.now-max(a.since, a.probedAt) < vineProbeEvery || a.OfCall || !a.hasVine() || !a.from.has(Vatwork) {
		return
	}
	if r := a.vineProbe; r == nil || r.failure != nil && r.failure.Type != rpc.Disconnected {
		a.endProbe()
		a.vineProbe, a.probedAt = v.NewResponse(nil), v.now
		a.vine.Put(&Call{Method: rpc.NoOp, Results: a.vineProbe})
	}
}

func (a *openAccept) endProbe() {
	if r := a.vineProbe; r != nil {
		a.vineProbe = nil
		r.Release()
	}
}
