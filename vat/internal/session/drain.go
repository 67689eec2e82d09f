package session

import (
	"errors"
	"slices"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// This file is a graceful stop as sessions see it. From BeginDrain on, every call that the vat sends has an rpc.Token.
// From RefuseNewCalls on, it serves only calls with a token, and those that are known to belong to a call in flight.
// drain_legacy.go has the exceptions for peers that don't pass tokens on.

// Drain has the settings of a graceful stop. Its functions run in turns.
type Drain struct {
	Token, Incidental *rpc.Token
	Refusal           *rpc.Exception // the error of refused calls
	AbortsOwnCalls    bool           // The stop doesn't wait for this vat's calls, except one-way and streaming ones.

	IsBackground func(rpc.Method) bool // Such calls are always served, and the stop doesn't wait for them.
	IsUrgent     func(rpc.Method) bool // Such calls are always served, as incidental work.
	IsExcused    func(*Response) bool  // The call's method waits for the stop, so the stop can't wait for it.
	IsBusy       func() bool           // Accepted work is in progress.
	Admitted     func(isIncidental bool)
	Lost         func(*Session) // The calls to this peer are about to fail.
}

// draining is the part of a Core that belongs to its graceful stop.
type draining struct {
	Drain
	phase      drainPhase
	latePasses int // see BeginLatePass

	cutStreams map[uint32]bool // One of their calls was refused, so all later ones are.
}

type drainPhase uint8

const (
	notDraining     drainPhase = iota
	sendsTokens                // see BeginDrain
	refusesCalls               // see RefuseNewCalls
	refusesSessions            // see RefuseSessions
)

// drainMarks say what a question means to a graceful stop. A call from before BeginDrain has none.
type drainMarks uint8

const (
	hasToken       drainMarks = 1 << iota // Its callbacks have a token, too, if the peer passes it on.
	isIncidental                          // see rpc.Token
	isLongLived                           // see MarkLongLived
	answersMessage                        // It is the third-party answer to a one-way or streaming call.
	isBootstrap                           // The stop doesn't wait for a Bootstrap, only for the calls that are pipelined on it.
)

// BeginDrain begins a graceful stop. It refuses nothing yet. Only its first call has an effect.
func (v *Core) BeginDrain(d Drain) {
	if v.drain.phase == notDraining {
		v.drain.Drain, v.drain.phase = d, sendsTokens
	}
}

// RefuseNewCalls makes the vat refuse the calls of peers that no work in progress has caused.
func (v *Core) RefuseNewCalls() { v.drain.phase = max(v.drain.phase, refusesCalls) }

// RefuseSessions makes the vat refuse new sessions while it has no call in flight that could need one for a callback.
func (v *Core) RefuseSessions() { v.drain.phase = refusesSessions }

// IsRefusing reports whether the vat refuses new sessions.
func (v *Core) IsRefusing() bool {
	return v.drain.phase == refusesSessions && !v.hasQuestion((*question).isWork)
}

// IsRefusingTwoParty is like IsRefusing, for peers that can't have a token, and so bring no work that the vat would serve.
func (v *Core) IsRefusingTwoParty() bool {
	return v.drain.phase >= refusesCalls && !v.hasQuestion((*question).isWork)
}

// marksFor returns the marks for a question that is sent now, with the context c.
func (v *Core) marksFor(c *rpc.CallContext) drainMarks {
	switch {
	case v.drain.phase == notDraining:
		return 0
	case c.IsIncidental():
		return hasToken | isIncidental
	}
	return hasToken
}

// withToken returns the context that the peer gets in place of c.
func (s *Session) withToken(c *rpc.CallContext) *rpc.CallContext {
	switch {
	case !s.has(DrainTokens):
		return c.WithToken(nil)
	case s.vat.drain.phase == notDraining:
		return c
	case c.IsIncidental():
		return c.WithToken(s.vat.drain.Incidental)
	}
	return c.WithToken(s.vat.drain.Token)
}

// admitInDrain returns the exception for a call that the stop refuses, or nil. to is the call's target.
func (s *Session) admitInDrain(call *Call, msg *rpc.Message, to graph.Destination) error {
	v, d := s.vat, &s.vat.drain
	if d.phase == notDraining || v.isWatch(call) || call.isProbe() || d.IsBackground(call.Method) { // To a watcher, a refusal would be a loss.
		return nil
	}
	switch {
	case call.Caller != nil && d.cutStreams[call.Caller.Stream]:
		return d.refuse(call, msg)
	case call.Caller.DrainToken() != nil, d.phase == sendsTokens:
	case d.latePasses > 0, d.IsUrgent(call.Method), s.isCallBack(msg.Target), v.hasQuestion((*question).lacksToken), v.mayCallBack(s, to, true):
		call.Caller = call.Caller.WithToken(d.Incidental)
	default:
		return d.refuse(call, msg)
	}
	d.Admitted(call.Caller.IsIncidental())
	return nil
}

// refuse returns the exception for a call that the stop refuses. It takes the call out of its stream, whose earlier calls
// have been accepted, and would be dropped by the failure.
func (d *draining) refuse(call *Call, msg *rpc.Message) error {
	if c := call.Caller; c != nil && c.Stream != 0 {
		if d.cutStreams == nil {
			d.cutStreams = map[uint32]bool{}
		}
		d.cutStreams[c.Stream], call.Caller = true, nil
	}
	if msg.ResultsTo != rpc.Caller { // If this is a tail call, the results go to the caller of a method that has run.
		return d.Refusal.AfterRun()
	}
	return d.Refusal
}

// isCallBack reports whether a call on target belongs to a call in flight: it is pipelined on one, one of ours has passed
// the target, or the target is being handed off.
func (s *Session) isCallBack(target rpc.Target) bool {
	if target.OnAnswer { // A Bootstrap is no call, and a lookup is no work.
		a := s.answers.get(target.ID)
		return a == nil || a.kind != answersCall || a.method != rpc.Method{} && !s.vat.drain.IsBackground(a.method)
	}
	return s.isHandingOff(target.ID) || s.hasQuestion(func(q *question) bool {
		return slices.Contains(q.params, target.ID) && (q.isWork() || s.vat.drain.IsBusy())
	})
}

// isWork reports whether the stop waits for q.
func (q *question) isWork() bool {
	d := &q.s.vat.drain
	if !q.isInFlight() || d.phase == notDraining {
		return q.isInFlight()
	}
	return q.marks&(isLongLived|isBootstrap) == 0 && (q.isMessage || q.marks&answersMessage != 0 || !d.AbortsOwnCalls) && !d.IsBackground(q.method())
}

// reportLoss tells a stop that the session is ending, unless the vat itself is closing.
func (s *Session) reportLoss() {
	if d := &s.vat.drain; d.phase != notDraining && !errors.Is(s.err, rpc.ErrClosed) {
		d.Lost(s)
	}
}

// Owes reports whether the stop waits for the peer to answer r, which another vat may have forwarded to it.
func (s *Session) Owes(r *Response) bool {
	for i := 0; i < maxPipeline && r.source != nil; i++ {
		r = r.source
	}
	return r.question != nil && r.question.s == s && r.question.isWork()
}

// isAborted reports whether q is no work only because of Drain.AbortsOwnCalls.
func (q *question) isAborted() bool {
	return q.isInFlight() && !q.isWork() && q.marks&(isLongLived|isIncidental|isBootstrap) == 0 && !q.s.vat.drain.IsBackground(q.method())
}

// lacksToken reports whether the stop waits for q although its callbacks have no token.
func (q *question) lacksToken() bool { return q.marks&hasToken == 0 && q.isWork() }

// isAccepted reports whether q is work, and not incidental.
func (q *question) isAccepted() bool { return q.marks&isIncidental == 0 && q.isWork() }

// hasQuestion reports whether there is a question q whose results are still to come, and for which is(q) is true.
func (s *Session) hasQuestion(is func(*question) bool) bool {
	return s.questions.has(func(q *question) bool {
		return (q.state == questionOpen || q.isRedirected || q.isForwarding()) && is(q)
	})
}

func (v *Core) hasQuestion(is func(*question) bool) bool {
	for _, s := range v.sessions {
		if s.hasQuestion(is) {
			return true
		}
	}
	return false
}

// A Workload says which calls a stop still waits for.
type Workload struct {
	HasCalls    bool // in either direction. A forwarded call counts until its caller and its callee have met.
	HasAccepted bool // Some of them aren't incidental.
	LacksTokens bool // This vat made some before BeginDrain.
	AbortsCalls bool // Drain.AbortsOwnCalls applies to some other calls.
	AwaitsPeers bool // Accepted work waits for another vat.
}

// Workload returns the workload of all sessions.
func (v *Core) Workload() Workload {
	var w Workload
	for a := range v.absent.places {
		w.HasCalls = w.HasCalls || a.response.state != responseOpen || a.isWork(nil) // Results may wait for a connection.
	}
	for _, s := range v.sessions {
		n := s.receivedWork()
		w.HasCalls = w.HasCalls || n.all > 0 || s.AwaitsResults()
		w.AwaitsPeers = w.AwaitsPeers || s.hasQuestion((*question).isAccepted)
		w.HasAccepted = w.HasAccepted || w.AwaitsPeers || n.all > n.incidental
		w.LacksTokens = w.LacksTokens || s.hasQuestion((*question).lacksToken)
		w.AbortsCalls = w.AbortsCalls || v.drain.AbortsOwnCalls && s.hasQuestion((*question).isAborted)
	}
	return w
}

// HasCalls is like Workload.HasCalls, for one peer.
func (s *Session) HasCalls() bool { return s.receivedWork().all > 0 || s.AwaitsResults() }

// AwaitsResults reports whether the stop waits for a call to the peer.
func (s *Session) AwaitsResults() bool { return s.hasQuestion((*question).isWork) }

// A workCount counts calls of a peer that the stop waits for.
type workCount struct {
	all, incidental int
	announced       int // The peer has forwarded these, and only their callers' sessions still have an answer.
}

func (s *Session) receivedWork() workCount {
	open := s.calls - s.watches
	n := workCount{all: open}
	if open == 0 {
		return n
	}
	callbacks, isSeen := s.abortedCallbacks(), map[*Response]bool{}
	count := func(_ uint32, a *answer) {
		r := a.response
		if r == nil || r.charge == nil || r.charge.session != s || r.charge.isWatch || isSeen[r] {
			return
		}
		isSeen[r] = true
		if !a.isWork(callbacks) {
			n.all--
			return
		}
		if r.charge.isIncidental {
			n.incidental++
		}
		if a.s != s {
			n.announced++
		}
	}
	s.answers.each(count)
	for _, caller := range s.vat.sessions {
		if len(isSeen) == open {
			break
		}
		if caller.announced > 0 {
			caller.answers.each(count)
		}
	}
	return n
}

// isWork reports whether the stop waits for a, which has not returned. callbacks is the result of abortedCallbacks.
func (a *answer) isWork(callbacks []graph.Destination) bool {
	d, r := &a.s.vat.drain, a.response
	switch {
	case d.phase == notDraining:
		return true
	case d.IsBackground(a.method), d.IsExcused(r), r.IsLongLived():
		return false
	}
	return !r.isRunning() || r.call.IsOneWay() || !slices.Contains(callbacks, graph.Destination(r.call.Object))
}

// abortedCallbacks returns the objects that this vat has passed to the peer in calls that the stop is going to abort. The
// peer's calls on them are part of those calls.
func (s *Session) abortedCallbacks() (objects []graph.Destination) {
	if !s.vat.drain.AbortsOwnCalls {
		return nil
	}
	s.questions.each(func(_ uint32, q *question) {
		if !q.isInFlight() || q.isMessage {
			return
		}
		for _, id := range q.params {
			if export := s.exports.get(id); export != nil {
				objects = append(objects, graph.End(export.to))
			}
		}
	})
	return objects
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
		if q.isWork() && q.marks&answersMessage == 0 { // The message itself is counted.
			sent = append(sent, OpenCall{q.method(), q.response})
		}
	})
	callbacks := s.abortedCallbacks()
	s.answers.each(func(_ uint32, a *answer) {
		if !a.returned && a.method.Interface != 0 && a.method.Interface != s.vat.cfg.Watched && a.isWork(callbacks) {
			received = append(received, OpenCall{a.method, a.response})
		}
	})
	for n := s.receivedWork(); len(received) < n.all-n.announced; {
		received = append(received, OpenCall{})
	}
	return sent, received
}

// HasOpenSession reports whether peer can be called without a dial.
func (v *Core) HasOpenSession(peer rpc.VatID) bool {
	s := v.sessions[peer]
	return s != nil && s.IsOpen()
}
