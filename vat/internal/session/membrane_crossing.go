package session

import (
	"time"

	"github.com/vatwork/vatwork/internal/base/budget"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A crossing is a call that has crossed a membrane. The response of the caller takes the results of inner, with gates for their
// capabilities: see forward_take_results.go.
type crossing struct {
	membrane   *Membrane
	outer      *Response // of the caller
	inner      Response
	call       Call // continues behind the membrane
	isCallback bool
	isListed   bool  // in Membrane.calls, which holds the membrane
	isWatching bool  // the call is of builtin.Watched, and its object is in this vat
	isAwaited  bool  // Membrane.Calls yields it
	cause      error // of cut; nil before

	began time.Duration // by Membrane.Clock, if isAwaited

	share          *budget.Share // that crossingBytes count in while it is listed; may be nil
	earlier, later *crossing
	waiters        [1]func() // the memory for inner.waiters
}

// crossingBytes is the memory that a crossing counts for in the share of the calling peer, who can put many membranes in front of an object.
const crossingBytes = 512

// Forward sends call through m to dest. It takes ownership of call, and borrows dest.
func (m *Membrane) Forward(call *Call, dest graph.Destination) { m.cross(call, dest, false) }

func (m *Membrane) cross(call *Call, dest graph.Destination, isCallback bool) {
	outer := call.Results
	if call.isOver() {
		return
	}
	outer.call = nil
	err := m.err
	if err == nil && call.Relays >= MaxRelays {
		err = ErrCircle
	}
	if err == nil {
		err = m.Check(call, isCallback)
	}
	var share *budget.Share // The call itself counts for its first crossing.
	if err == nil && call.Relays > 0 && call.From != nil {
		if share = call.From.load.share; !share.Take(crossingBytes) {
			err = call.From.overShare("calls on narrowed references")
		}
	}
	if err != nil {
		call.Refuse(err)
		return
	}
	outer.enter()
	defer outer.Release()
	c := m.begin(outer, isCallback)
	c.share, c.isWatching = share, call.isWatch() && HostOf(Behind(dest, nil)) == nil
	if m.Clock != nil && !isCallback && !isBackground(call.Method) {
		c.isAwaited, c.began = true, m.now()
	}
	c.call = Call{
		Method: call.Method, Content: call.Content, Size: call.Size, Caps: call.Caps, Results: &c.inner, Caller: m.permit(call, isCallback),
		MayLead: call.MayLead, Relays: call.Relays + 1, Slot: call.Slot, Route: call.Route, Hops: call.HopsAfterRelay(), From: call.From, Owner: call.Owner,
	}
	call.Content, call.Caps, call.Owner = nil, nil, nil
	for i, param := range c.call.Caps {
		c.call.Caps[i] = m.wrap(param, !isCallback, call.From)
	}
	c.inner.enter()
	defer c.inner.Release()
	dest.Put(&c.call)
	for _, part := range outer.parts { // Pipelined calls follow the call.
		if part.ref.State() == graph.Held {
			part.ref.Become(c.at(part.path))
		}
	}
}

// begin makes outer wait for the results of a new crossing.
func (m *Membrane) begin(outer *Response, isCallback bool) *crossing {
	c := &crossing{membrane: m, outer: outer, isCallback: isCallback, isListed: true, earlier: m.calls}
	c.waiters[0] = c.returned
	c.inner = Response{vat: m.vat, holds: 1, Owner: c, waiters: c.waiters[:], charge: outer.charge}
	if outer.charge != nil { // The call counts for as long as it runs, which may be longer than outer lives.
		delete(outer.charge.session.forgotten.calls, outer)
	}
	if m.calls != nil {
		m.calls.later = c
	}
	m.calls, m.holds, outer.source, outer.charge = c, m.holds+1, &c.inner, nil
	return c
}

// at returns the capability at path in the results, as the caller gets it. The caller must release it.
func (c *crossing) at(path rpc.Path) graph.Destination { return c.wrap(c.inner.At(path)) }

// wrap returns a capability of the results as the caller gets it. It takes ownership of dest. c may be nil.
func (c *crossing) wrap(dest graph.Destination) graph.Destination {
	if c == nil {
		return dest
	}
	return c.membrane.wrap(dest, c.isCallback, c.call.From)
}

// returned passes the results on to the caller.
func (c *crossing) returned() {
	defer c.leave()
	if failure := c.inner.failure; c.isWatching && c.outer.state == responseOpen && failure != nil && failure.Type == rpc.NotImplemented {
		// The object never breaks, but the membrane may be revoked. So the watch goes on, as a crossing that no object answers.
		c.membrane.begin(c.outer, c.isCallback)
		c.inner.Release()
		return
	}
	c.outer.take(&c.inner)
	c.outer = nil // The results keep c in memory, and must not keep the crossings in front of it.
}

// leave removes c from its membrane: the call has returned, or nobody needs it. c may be nil.
func (c *crossing) leave() {
	if c == nil || !c.isListed {
		return
	}
	if c.earlier != nil {
		c.earlier.later = c.later
	}
	if c.later != nil {
		c.later.earlier = c.earlier
	} else {
		c.membrane.calls = c.earlier
	}
	c.isListed, c.earlier, c.later = false, nil, nil
	c.share.Add(-crossingBytes)
	c.membrane.Release()
}

// cut fails the call at once, and cancels it, wherever it waits or runs.
func (c *crossing) cut(err error) {
	inner := &c.inner
	inner.enter()
	defer inner.Release()
	defer c.leave()
	if next := inner.awaitedCrossing(); next != nil {
		next.cut(err)
		return
	}
	c.cause, inner.mustBegin = err, false
	inner.call.cancel()
	inner.Fail(exception(err).AfterRun())
}

// crossing returns the crossing whose inner response is r, or nil. It has no field of its own, because every call would grow.
func (r *Response) crossing() *crossing {
	c, _ := r.Owner.(*crossing)
	return c
}

// awaitedCrossing returns the crossing whose results r waits for, or nil.
func (r *Response) awaitedCrossing() *crossing {
	if r.source == nil || r.state != responseOpen {
		return nil
	}
	return r.source.crossing()
}

// CutBy returns the error with which a membrane or Response.Cancel has ended c, or nil. c is in Work.Canceled.
func (c *Call) CutBy() error {
	if crossing := c.Results.crossing(); crossing != nil && crossing.cause != nil {
		return crossing.cause
	}
	if failure := c.Results.failure; failure != nil && failure != errCanceled {
		return failure
	}
	return nil
}
