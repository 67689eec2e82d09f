package session

import (
	"github.com/vatwork/vatwork/internal/budget"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A crossing is a call that has crossed a membrane. The response of the caller takes the results of inner, with gates for their
// capabilities: see take.go.
type crossing struct {
	membrane   *Membrane
	outer      *Response // of the caller
	inner      Response
	call       Call // continues behind the membrane
	isCallback bool
	isListed   bool  // in Membrane.calls, which holds the membrane
	isWatching bool  // the call is of Config.Watched, and its object is in this vat
	cause      error // of cut; nil before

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
	if outer.state != responseOpen { // A method has ended in a tail call after its own call had failed.
		call.releaseParams()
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
		if share = call.From.share; !share.Take(crossingBytes) {
			err = call.From.overShare("calls on narrowed references")
		}
	}
	if err != nil {
		call.Fail(err)
		return
	}
	outer.enter()
	defer outer.Release()
	x := m.begin(outer, isCallback)
	x.share, x.isWatching = share, m.vat.isWatch(call) && HostOf(Behind(dest, nil)) == nil
	x.call = Call{
		Method: call.Method, Content: call.Content, Size: call.Size, Caps: call.Caps, Results: &x.inner, Caller: call.Caller,
		MayLead: call.MayLead, Relays: call.Relays + 1, From: call.From, Owner: call.Owner,
	}
	call.Content, call.Caps, call.Owner = nil, nil, nil
	for i, param := range x.call.Caps {
		x.call.Caps[i] = m.wrap(param, !isCallback, call.From)
	}
	x.inner.enter()
	defer x.inner.Release()
	dest.Put(&x.call)
	for _, part := range outer.parts { // Pipelined calls follow the call.
		if part.ref.State() == graph.Held {
			part.ref.Become(x.at(part.path))
		}
	}
}

// begin makes outer wait for the results of a new crossing.
func (m *Membrane) begin(outer *Response, isCallback bool) *crossing {
	x := &crossing{membrane: m, outer: outer, isCallback: isCallback, isListed: true, earlier: m.calls}
	x.waiters[0] = x.returned
	x.inner = Response{vat: m.vat, holds: 1, Owner: x, waiters: x.waiters[:], charge: outer.charge}
	if outer.charge != nil { // The call counts for as long as it runs, which may be longer than outer lives.
		delete(outer.charge.session.forgotten, outer)
	}
	if m.calls != nil {
		m.calls.later = x
	}
	m.calls, m.holds, outer.source, outer.charge = x, m.holds+1, &x.inner, nil
	return x
}

// at returns the capability at path in the results, as the caller gets it. The caller must release it.
func (x *crossing) at(path rpc.Path) graph.Destination { return x.wrap(x.inner.At(path)) }

// wrap returns a capability of the results as the caller gets it. It takes ownership of dest. x may be nil.
func (x *crossing) wrap(dest graph.Destination) graph.Destination {
	if x == nil {
		return dest
	}
	return x.membrane.wrap(dest, x.isCallback, x.call.From)
}

// returned passes the results on to the caller.
func (x *crossing) returned() {
	defer x.leave()
	if failure := x.inner.failure; x.isWatching && x.outer.state == responseOpen && failure != nil && failure.Type == rpc.NotImplemented {
		// The object never breaks, but the membrane may be revoked. So the watch goes on, as a crossing that no object answers.
		x.membrane.begin(x.outer, x.isCallback)
		x.inner.Release()
		return
	}
	x.outer.take(&x.inner)
	x.outer = nil // The results keep x in memory, and must not keep the crossings in front of it.
}

// leave removes x from its membrane: the call has returned, or nobody needs it. x may be nil.
func (x *crossing) leave() {
	if x == nil || !x.isListed {
		return
	}
	if x.earlier != nil {
		x.earlier.later = x.later
	}
	if x.later != nil {
		x.later.earlier = x.earlier
	} else {
		x.membrane.calls = x.earlier
	}
	x.isListed, x.earlier, x.later = false, nil, nil
	x.share.Add(-crossingBytes)
	x.membrane.Release()
}

// cut fails the call at once, and cancels it, wherever it waits or runs.
func (x *crossing) cut(err error) {
	inner := &x.inner
	inner.enter()
	defer inner.Release()
	defer x.leave()
	if next := inner.awaitedCrossing(); next != nil {
		next.cut(err)
		return
	}
	x.cause, inner.mustBegin = err, false
	inner.call.cancel()
	inner.Fail(err)
}

// crossing returns the crossing whose inner response is o, or nil. It has no field of its own, because every call would grow.
func (o *Response) crossing() *crossing {
	x, _ := o.Owner.(*crossing)
	return x
}

// awaitedCrossing returns the crossing whose results o waits for, or nil.
func (o *Response) awaitedCrossing() *crossing {
	if o.source == nil || o.state != responseOpen {
		return nil
	}
	return o.source.crossing()
}

// CutBy returns the error with which a membrane has ended c, or nil.
func (c *Call) CutBy() error {
	if x := c.Results.crossing(); x != nil {
		return x.cause
	}
	return nil
}
