package session

import (
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// Nearly all one-way messages and stream items just run and succeed, and nothing looks at their question or answer meanwhile. So the ones in
// bundles begin thin: they have an id and count in all limits, but have no Call, Response, question or answer. A table inflates
// such an entry before it shows it to anybody, so failures, cancellations, probes, stops and the end of a session see ordinary
// calls. Each vat decides for itself, because a bundle only abbreviates ordinary messages.

// A Thin is what the layer above keeps for a message or a batch. It stands in for a question or an answer.
type Thin interface {
	// Inflate calls Adopt on its ThinQuestion or ThinAnswer, in a turn. If that panics, Inflate is called again.
	Inflate()
}

// A ThinQuestion is the session's part of a Thin that this vat sends.
type ThinQuestion struct {
	To   *Session // nil until it is sent
	id   uint32
	caps rpc.ShortCaps
}

// A ThinAnswer is the session's part of a Thin that a peer has sent.
type ThinAnswer struct {
	From       *Session
	object     *Object // not held: its Host keeps itself alive while it has messages
	id, bytes  uint32
	Route      uint32 // see rpc.Message
	mayForward bool
}

// A ThinHost is the Host of an Object that can run messages without a Call. Its methods are called in turns.
type ThinHost interface {
	TakesThin(rpc.Method) bool
	// TakeThin copies the messages of x, and takes ownership of caps. Work.Thin lists the result.
	TakeThin(a ThinAnswer, x *rpc.Short, caller *rpc.CallContext, caps [rpc.MaxShortCaps]graph.Destination) Thin
}

// A ThinDelivery is a result of TakeThin, and its place among Work.Calls.
type ThinDelivery struct {
	Thin  Thin
	After int // the number of calls that precede it
}

// allowsThin reports whether new questions and answers may be thin. A stop marks or checks each of them.
func (s *Session) allowsThin() bool { return s.sendsBundles() && s.vat.Drain.Phase() == stop.Serving }

// TakesBundles reports whether dest is an import to which ThinQuestion.Send can send.
func TakesBundles(dest graph.Destination) bool {
	r, ok := dest.(*remote)
	return ok && r.q == nil && r.stopped == nil && r.failed == nil && r.s.allowsThin()
}

// Send sends the messages of x to dest, and sets its other fields, except for Timeout. It borrows caps. Work.Succeeded lists owner if the question
// stays thin. Send reports false, and has no effect, if the messages need an ordinary call.
func (q *ThinQuestion) Send(owner Thin, dest graph.Destination, x *rpc.Short, caller *rpc.CallContext, caps []graph.Destination) bool {
	dest, x.Route = beyondPasses(dest, x.Method(), x.Route)
	if !TakesBundles(dest) {
		return false
	}
	to := dest.(*remote)
	s := to.s
	if caller.IsItem() && (!s.has(BundledItems) || s.vat.hasFailed(caller)) {
		return false
	}
	x.Stream, x.Continues = caller.Stream, caller.ContinuesStream
	to.countCalls(1)
	if !s.describeShort(caps, &x.Caps) {
		return false
	}
	s.takePart()
	q.To, q.id, q.caps = s, s.questions.takeID(), x.Caps
	s.questions.putThin(q.id, owner)
	s.callsSent++
	s.awaited++
	s.load.messageQuestions++
	x.ID, x.Export = q.id, to.target.ID
	s.sendShort(x, s.withoutImplicitIfGuest(caller))
	return true
}

// describeShort describes caps to the peer. It reports false, and has no effect, if a bundle can't express one of them.
func (s *Session) describeShort(caps []graph.Destination, short *rpc.ShortCaps) bool {
	if s.exports.len()+len(caps) > s.vat.cfg.Limits.Exports || len(caps) > rpc.MaxOldCaps && !s.has(LargeMessages) {
		return false
	}
	for _, d := range caps {
		isShort := false
		switch last := graph.End(d).(type) {
		case *Object:
			isShort = s.describeMailbox(last) == nil
		case *remote:
			isShort = last.s == s && last.q == nil && last.stopped == nil
		}
		if !isShort {
			return false
		}
	}
	for i, d := range caps {
		s.takePart()
		desc, at := s.describe(d, false)
		at.Release()
		short.Kinds[i], short.IDs[i], short.Len = desc.Kind, desc.ID, uint8(i+1)
	}
	return true
}

// returnThin is receiveReturn for a short Return. It reports false unless the question is thin.
func (s *Session) returnThin(id uint32) bool {
	t, w := &s.questions, s.vat.work
	owner := t.thinAt(id)
	if owner == nil {
		return false
	}
	w.Succeeded, t.thin[id] = append(w.Succeeded, owner), nil // all at once, in case the turn fails
	t.removeThin(id)
	s.awaited--
	s.load.messageQuestions--
	return true
}

// Adopt makes c, which Core.Begin has prepared, the call that sendCall would have sent. If Work.Succeeded already lists owner, c
// gets no question, and the layer above has to return it.
func (q *ThinQuestion) Adopt(owner Thin, c *LocalCall) {
	s := q.To
	c.memory, c.wasSent = nil, true
	c.joinStream()
	if s.questions.thinAt(q.id) != owner {
		return
	}
	c.question = question{
		s: s, id: q.id, interfaceID: c.Method.Interface, ordinal: c.Method.Ordinal, isMessage: true,
		params: exportsIn(q.caps.AppendTo(nil)...), holds: 1, response: c.Results,
	}
	c.Results.question = &c.question
	t := &s.questions
	t.low[q.id], t.thin[q.id], t.thins = &c.question, nil, t.thins-1 // last and all at once, in case the turn fails
}

// InflateQuestions inflates all thin questions of the vat.
func (v *Core) InflateQuestions() {
	for _, s := range v.Sessions() {
		s.questions.inflateAll()
	}
}

// receiveThin is receiveCall for messages that go straight to a mailbox, well within all limits. For any others it reports false,
// and has no effect: only receiveCall refuses calls and reports faults.
func (s *Session) receiveThin(x *rpc.Short, bundle *rpc.Message) bool {
	export, method := s.exports.get(x.Export), x.Method()
	if bundle.Bundling != rpc.RegularBundle || export == nil || export.revoked != nil || export.proxied != 0 || !s.allowsThin() {
		return false
	}
	if _, isObject := export.target.to.(*Object); !isObject || method.Ordinal == builtin.CycleOrdinal {
		return false
	}
	dest, route := beyondPasses(export.target.to, method, x.Route)
	o, isObject := dest.(*Object)
	caller := x.Caller(bundle)
	if !isObject || caller.IsItem() && (dest != export.target.to || s.vat.hasFailed(caller)) { // A relay has to see the items.
		return false
	}
	host, isThinHost := o.Host.(ThinHost)
	bytes := cost(x.FrameSize()+bundle.Caller.Size(), int(x.Caps.Len))
	if !isThinHost || !host.TakesThin(method) || !s.isWithinLimits(x, bytes) || !s.load.share.Take(bytes) {
		return false
	}
	a := ThinAnswer{From: s, object: o, id: x.ID, bytes: uint32(bytes), Route: route, mayForward: bundle.AllowThirdPartyTailCall}
	c := a.charge()
	c.begin()
	s.callsReceived++
	export.target.calls++
	var caps [rpc.MaxShortCaps]graph.Destination
	for i := range x.Caps.Len {
		caps[i] = s.receiveCap(rpc.Descriptor{Kind: x.Caps.Kinds[i], ID: x.Caps.IDs[i]})
	}
	owner, w := host.TakeThin(a, x, caller, caps), s.vat.work
	s.answers.putThin(x.ID, owner)
	w.Thin = append(w.Thin, ThinDelivery{owner, len(w.Calls)})
	return true
}

// isWithinLimits reports whether check and countCall would certainly accept x, which costs so many bytes, and its id is low.
func (s *Session) isWithinLimits(x *rpc.Short, bytes int) bool {
	limits, caps := &s.vat.cfg.Limits, int(x.Caps.Len)
	for i := range caps {
		if x.Caps.Kinds[i] == rpc.ReceiverHosted && s.exports.get(x.Caps.IDs[i]) == nil {
			return false
		}
	}
	return int64(x.ID) <= int64(len(s.answers.low)) && s.answers.get(x.ID) == nil &&
		s.otherAnswers()+s.thirdParty.announced < limits.Answers && s.load.messageBytes+bytes <= limits.CallBytes &&
		caps <= limits.Capabilities && s.imports.len()+caps <= limits.Imports
}

func (a *ThinAnswer) charge() charge {
	return charge{payer: &a.From.load.self, bytes: a.bytes, isMessage: true}
}

// Succeed returns an answer that has stayed thin, in a turn.
func (a *ThinAnswer) Succeed() {
	s, c := a.From, a.charge()
	s.takePart()
	s.answers.removeThin(a.id)
	c.end()
	if s.IsOpen() {
		s.sendShort(&rpc.Short{ID: a.id}, nil)
	}
}

// Adopt sets *call to the call that receiveCall would have made, as its object has got it. After Succeed, its results are closed.
func (a *ThinAnswer) Adopt(owner Thin, m rpc.Method, caller *rpc.CallContext, call **Call) {
	s, x := a.From, new(Incoming)
	x.Call = Call{Method: m, Caller: caller, From: s, Route: a.Route, Owner: owner, Results: &x.response}
	if s.answers.thinAt(a.id) != owner {
		x.response = Response{vat: s.vat, state: responseClosed}
		*call = &x.Call
		return
	}
	x.charge = a.charge()
	x.answer = answer{s: s, id: a.id, method: m, response: &x.response, mayForward: a.mayForward, wasBundled: true}
	x.response = Response{vat: s.vat, holds: 1, answer: &x.answer, charge: &x.charge, cycleState: cycleState{depth: 1}}
	a.object.Adopt(&x.Call)
	x.Call.joinStream()
	t := &s.answers
	*call, t.low[a.id], t.thin[a.id], t.thins = &x.Call, &x.answer, nil, t.thins-1 // all at once, in case the turn fails
}
