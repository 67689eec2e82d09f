package session

import (
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A Response is what one call will return: to local code, to a peer, or to both.
//
// It owns a reference for each capability that was addressed before the results were there.
// Pipelined calls wait in these references, or follow the call to another vat.
type Response struct {
	vat   *Core
	state responseState
	holds int32 // answers, local callers and other responses that need it

	// Owner belongs to the layer above. If it is not nil, Work.Returned lists the response once the
	// call has returned. Behind a membrane, it is the crossing.
	Owner   any
	answer  *answer  // whose Return carries the results, or nil
	waiters []func() // called when the call has returned

	// Where the results come from: an object of this vat, a peer, or another call.
	call     *Call     // waits in the queue of a reference, or has waited, or an object runs it
	question *question // held
	source   *Response // held

	parts   []part
	results         // in responseReturned
	own     payload // the memory for their payload

	// Each of the other fields belongs to one feature.
	early       *results // SetPipeline: results that the method has set while it runs
	abandoned   bool     // Abandon: Owner has no hold, and gets one with the results
	undescribed bool     // forward.go: an answer was returned without a description of the results
	mustBegin   bool     // forgotten.go: a Finish asked that the call begin
	stream      uint32   // failed_stream.go: rpc.CallContext.Stream, if it is a streaming call; otherwise 0
	charge      *charge  // limits.go: of a call of a peer that runs or waits; otherwise nil
	cycleState           // cycle.go: of the entry that a peer called
}

// responseState is the state of a response.
//
//	responseOpen      the call returns or fails, or its results bypass this vat: responseReturned.
//	                 Nobody needs it or one of its parts: responseClosed, and the call is canceled
//	responseReturned  nobody needs it: responseClosed
//	responseClosed    final
type responseState uint8

const (
	responseOpen responseState = iota
	responseReturned
	responseClosed
)

// isPassedBy reports whether the call has returned, and its results bypass this vat. All parts then
// lead to the question.
func (o *Response) isPassedBy() bool { return o.state == responseReturned && o.question != nil }

// A part is a capability that was addressed before the results were there.
type part struct {
	path rpc.Path
	ref  *graph.Reference // owned by the response
}

// NewResponse returns the response of a call that local code makes. The caller must Forget it. Until then,
// Work.Returned lists it when the call has returned, unless owner is nil.
func (v *Core) NewResponse(owner any) *Response { return &Response{vat: v, holds: 1, Owner: owner} }

// Hold counts one more user of the results.
func (o *Response) Hold() { o.holds++ }

// Release counts one user less. The last release cancels a call that has not returned, unless a
// capability of its results is in use.
func (o *Response) Release() {
	o.holds--
	graph.CheckHolds(int(o.holds))
	o.Unused()
}

// Forget releases the response for the local caller. Work.Returned will not list it.
func (o *Response) Forget() {
	o.Owner = nil
	o.Release()
}

// Unused implements graph.Owner. It closes o, if nothing else needs it.
func (o *Response) Unused() {
	if o.state == responseClosed || o.holds > 0 || o.state == responseOpen && (o.hasUsedPart() || o.mustBegin && o.forget()) {
		return
	}
	isOpen := o.state == responseOpen
	if o.abandoned { // all at once, in case the turn fails
		o.state, o.failure, o.abandoned, o.holds, o.vat.work.Returned = responseClosed, errCanceled, false, 1, append(o.vat.work.Returned, o)
	}
	o.state = responseClosed
	o.uncount()
	if isOpen {
		o.crossing().leave()
		o.failStream(errCanceled)
		o.call.cancel()
		o.answer.cancelAccept()
	}
	if o.source != nil {
		o.source.Release()
	}
	for _, part := range o.parts {
		if part.ref.IsShared() {
			retrieve(part.ref)
		}
		part.ref.Disown()
	}
	o.vat.release(o.results)
	o.dropEarly()
	o.releaseQuestion()
}

// releaseQuestion releases the question that the call of o was sent as. If nothing else needs the
// question, the peer gets a Finish.
func (o *Response) releaseQuestion() {
	if question := o.question; question != nil {
		o.question, question.mustBegin = nil, question.mustBegin || o.mustBegin
		question.release()
	}
}

// hasUsedPart reports whether a capability of the results is in use, so that the call must go on.
func (o *Response) hasUsedPart() bool {
	for _, part := range o.parts {
		if part.ref.IsShared() {
			return true
		}
	}
	return false
}

// At returns the capability at path in the results, which may not be there yet. The caller must
// release it.
func (o *Response) At(path rpc.Path) graph.Destination {
	for _, p := range o.parts {
		if p.path == path {
			return p.ref.Hold()
		}
	}
	switch {
	case o.state == responseClosed:
		return &graph.Broken{Err: errCanceled}
	case o.question != nil && o.question.s.hasEnded():
		return &graph.Broken{Err: o.question.s.err}
	case o.source != nil && o.state == responseOpen && o.source.crossing() == nil:
		return o.source.At(path)
	case o.failure != nil, o.state == responseReturned && !o.isPassedBy():
		return o.at(path)
	case len(o.parts) >= o.vat.cfg.Parts:
		return &graph.Broken{Err: o.vat.partsFull()}
	}
	ref := o.vat.graph.NewReference(o)
	o.parts = append(o.parts, part{path, ref})
	ref.Hold()
	switch {
	case o.awaitedCrossing() != nil:
		ref.Become(o.source.crossing().at(path))
	case o.question != nil:
		ref.MoveTo(o.question.at(path))
	case o.early != nil && o.early.index(path) >= 0:
		ref.Become(o.early.at(path))
	}
	return ref
}

// Failure returns the exception that the call has returned, or nil.
func (o *Response) Failure() *rpc.Exception { return o.failure }

// Content returns the content of the results. It is valid until the response is released.
func (o *Response) Content() rpc.Content {
	if o.payload == nil {
		return nil
	}
	return o.payload.Content
}

// Take returns the content of results that have no capabilities and that nothing else needs, and
// then forgets the response. The caller must release the content. If isTaken is false, nothing has
// changed.
func (o *Response) Take() (content rpc.Content, isTaken bool) {
	if len(o.caps)+len(o.parts) > 0 {
		return nil, false
	}
	return o.TakeAll()
}

// TakeAll is like Take, but the results may have capabilities. The caller must already hold those
// that it needs.
func (o *Response) TakeAll() (content rpc.Content, isTaken bool) {
	if o.payload == nil || o.payload.holds > 1 || o.holds > 1 {
		return nil, false
	}
	content, o.payload.Content = o.payload.Content, nil
	o.Forget()
	return content, true
}

// Caps returns the capability table of the results. The response keeps them.
func (o *Response) Caps() []graph.Destination { return o.caps }

// Return ends the call with results of this vat. It takes ownership of them.
func (o *Response) Return(content rpc.Content, size int, caps []graph.Destination) {
	if o.state != responseOpen {
		graph.ReleaseAll(caps)
		o.vat.releaseContent(content)
		return
	}
	o.enter()
	defer o.Release()
	o.setResults(content, size, caps)
	if answer := o.answer; answer != nil && !answer.returned {
		if err := answer.roomFor(o.results); err != nil {
			o.caps = nil
			graph.ReleaseAll(caps)
			o.Fail(err)
			return
		}
		for _, part := range o.parts {
			// A contact that was already called is picked up, not forwarded.
			if i := o.index(part.path); i >= 0 && part.ref.Waiting() > 0 {
				graph.PickUp(caps[i])
			}
		}
		answer.sendResults(o.results)
		o.caps = answer.sent.caps
		for _, dest := range o.caps {
			dest.Hold()
		}
		graph.ReleaseAll(caps)
	}
	o.fixParts()
	o.end()
}

// fixParts fixes the parts to the results. Parts that wait for a Disembargo or a probe are left out: they continue
// where that marker comes out.
func (o *Response) fixParts() {
	for _, part := range o.parts {
		if part.ref.State() == graph.AtPeer || part.ref.Via() == nil {
			part.ref.Become(o.at(part.path))
		}
	}
}

func (o *Response) setResults(content rpc.Content, size int, caps []graph.Destination) {
	o.own = payload{content, size, 1}
	o.results = results{payload: &o.own, caps: caps}
}

// Fail ends the call with an exception.
func (o *Response) Fail(err error) {
	if o.state != responseOpen {
		return
	}
	o.enter()
	defer o.Release()
	o.failure = exception(err)
	o.failStream(o.failure)
	o.fixParts()
	o.end()
}

// end ends the call. The caller has set its parts, and its results or its failure.
func (o *Response) end() {
	if o.state != responseOpen {
		return
	}
	o.enter()
	defer o.Release()
	if answer := o.answer; answer != nil && !answer.returned {
		answer.returnKnown()
	}
	o.state, o.call = responseReturned, nil
	o.uncount()
	o.dropEarly()
	if o.undescribed {
		for _, dest := range o.caps {
			graph.PickUpEagerly(dest)
		}
		for _, part := range o.parts {
			graph.PickUpEagerly(part.ref)
		}
	}
	o.notify()
	o.tellWaiters()
}

func (o *Response) tellWaiters() {
	for len(o.waiters) > 0 {
		o.waiters[0]()
		o.waiters = o.waiters[1:]
	}
}

// whenReturned calls f when the call has returned.
func (o *Response) whenReturned(f func()) {
	if o.state == responseReturned {
		f()
		return
	}
	o.waiters = append(o.waiters, f)
}

// Abandon gives up the local caller's hold on a call if others use its results, and reports whether
// they do. Work.Returned still lists the response when the call has returned, or when nobody needs
// it any more. Then the caller must Forget it as usual.
func (o *Response) Abandon() bool {
	switch {
	case o.state == responseReturned:
		return true // Work.Returned lists it already.
	case o.state != responseOpen || o.holds == 1 && !o.hasUsedPart():
		return false
	}
	o.abandoned = true
	o.Release()
	return true
}

// notify lists the response for the local caller.
func (o *Response) notify() {
	holds := o.holds
	if o.abandoned {
		holds++
	}
	if o.Owner != nil { // all at once, in case the turn fails
		o.abandoned, o.holds, o.vat.work.Returned = false, holds, append(o.vat.work.Returned, o)
	}
}

// SetPipeline sends pipelined calls on to the capabilities in caps before the method returns. The
// method must still return, with the same capabilities in the same places. SetPipeline takes
// ownership of its arguments. Later calls of SetPipeline do nothing.
func (o *Response) SetPipeline(content rpc.Content, caps []graph.Destination) {
	early := results{payload: &payload{content, 0, 1}, caps: caps}
	if o.state != responseOpen || o.early != nil {
		o.vat.release(early)
		return
	}
	o.enter()
	defer o.Release()
	o.early = &early
	for _, part := range o.parts {
		if part.ref.State() == graph.Held && early.index(part.path) >= 0 {
			part.ref.Become(early.at(part.path))
		}
	}
}

func (o *Response) dropEarly() {
	if early := o.early; early != nil {
		o.early = nil
		o.vat.release(*early)
	}
}

// A payload is content that several responses may need.
type payload struct {
	rpc.Content
	size  int
	holds int
}

func (v *Core) releaseContent(content rpc.Content) {
	if content != nil && content != (rpc.Sole{}) {
		v.work.Released = append(v.work.Released, content)
	}
}

// results are what a call returns. The zero value has no capabilities.
type results struct {
	payload *payload
	caps    []graph.Destination // the capability table; held
	failure *rpc.Exception      // why there are none
}

// index returns the index of the capability at path, or NullCap or NotACap.
func (r results) index(path rpc.Path) int {
	if r.payload == nil || r.payload.Content == nil {
		return rpc.NullCap
	}
	i := r.payload.CapAt(path)
	if i >= len(r.caps) {
		return rpc.NullCap
	}
	return i
}

// at returns the capability at path, or a destination that fails all calls if there is none. The
// caller must release it.
func (r results) at(path rpc.Path) graph.Destination {
	if r.failure != nil {
		return &graph.Broken{Err: r.failure}
	}
	if i := r.index(path); i >= 0 {
		return r.caps[i].Hold()
	} else if i == rpc.NotACap {
		return &graph.Broken{Err: errNotACap}
	}
	return Null
}

// cost returns how many bytes r counts for in limits.
func (r results) cost() int { return cost(r.payload.size, len(r.caps)) }

// cost returns how many bytes a message counts for in limits.
func cost(size, caps int) int { return size + 256 + 1024*caps }

// release gives the results back.
func (v *Core) release(r results) {
	graph.ReleaseAll(r.caps)
	if payload := r.payload; payload != nil {
		if payload.holds--; payload.holds == 0 {
			v.releaseContent(payload.Content)
		}
	}
}
