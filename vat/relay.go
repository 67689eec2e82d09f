package vat

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/calls"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Relay is an object that forwards its calls to another object, which may change. Calls wait while there is none. Results bypass the
// relay, and calls on them can be pipelined.
//
// As many calls can wait as on a promise: see Limits.Pipelined and Limits.EmbargoBytes. Vat.Watch
// reports the end of a relay, and nothing else.
type Relay struct {
	v      *Vat
	others []answerer            // see Answer; does not change after the first call
	bound  context.Context       // see Bind; nil without it. Does not change after the first call
	choose func() capnp.Client   // see Distribute; nil without it. Does not change after the first call
	moves  bool                  // see HoldWhenLost; does not change after the first call
	why    atomic.Pointer[error] // see Explain

	inUse  context.Context // see Unused. Unlike a channel, it takes little memory until somebody waits
	endUse context.CancelFunc

	// See Bind and Only. These are nil without them, and do not change after the first call:
	membrane *session.Membrane // held while the relay is in use
	only     methodSet

	// These belong to the loop:
	object   *session.Object
	to       graph.Destination // held; nil if there is no object, and no call waits
	next     *gocapnp.Promise  // the promise that to refers to while calls wait for Connect; otherwise nil
	waits    int               // promises that calls may still wait on
	isUnused bool
	err      error         // of End; nil before
	ended    chan struct{} // closed by End; nil unless somebody has watched the relay before
}

// NewRelay returns a relay that holds its calls, and a reference to it. If the reference is a client of capnpc-go's code, the
// caller must release it. The methods of the relay take and return such clients: see [ToClient] and [FromClient]. The relay ends
// with its vat.
func NewRelay[C ref.Kind](v *Vat) (C, *Relay) {
	x := &Relay{v: v}
	x.inUse, x.endUse = context.WithCancel(context.Background())
	var c capnp.Client
	v.local.Loop.Run(func() {
		x.object = v.core.NewObject((*relayed)(x))
		c = v.local.Client(x.object)
		v.relays[x] = struct{}{}
	})
	if v.ctx.Err() != nil { // endRelays may have run before x was added.
		x.End(rpc.ErrClosed)
	}
	return FromClient[C](v, c), x
}

// endRelays ends all relays with the vat.
func (v *Vat) endRelays() {
	var all []*Relay
	v.local.Loop.Run(func() { all = slices.Collect(maps.Keys(v.relays)) })
	for _, x := range all {
		x.End(rpc.ErrClosed)
	}
}

// Client returns another client for the relay, or null if nothing refers to it any more. The caller
// must release it.
func (x *Relay) Client() (c capnp.Client) {
	x.v.local.Loop.Run(func() {
		if x.object.IsUsed() && !x.isUnused {
			c = x.v.local.Client(x.object.Hold())
		}
	})
	return c
}

// Answer sends the calls of one interface to the object that by returns. by is called for each call, on a new goroutine. The
// relay releases the client. Call Answer before anybody else has the relay.
func (x *Relay) Answer(interfaceID uint64, by func() capnp.Client) {
	x.others = append(x.others, answerer{interfaceID, by})
}

// An answerer returns the object that gets the calls of an interface.
type answerer struct {
	interfaceID uint64
	by          func() capnp.Client
}

// Bind binds the calls that the relay forwards to ctx. When ctx ends, they fail with its cause, and the contexts of methods that still run
// end, too, in whichever vat. Results then come back through the relay. Call Bind before anybody else has the relay.
//
// ctx does not end the relay: see End. The relay and the calls hold ctx.
func (x *Relay) Bind(ctx context.Context) {
	m := x.makeMembrane()
	stop := context.AfterFunc(ctx, func() {
		x.v.local.Loop.Do(turns.Func(func() { m.Revoke(engine.ExceptionOf(context.Cause(ctx))) }))
	})
	x.bound, m.Unused = ctx, func() { stop() }
}

// Only makes the relay forward only these methods, and narrows the references in their parameters and results, as [Narrow] does. These
// references end with the context of Bind. Only does not apply to the interfaces of Answer. Call it before anybody else has the relay.
func (x *Relay) Only(methods ...capnp.Method) {
	x.makeMembrane().IsShallow = false
	x.only = newMethodSet(methods)
}

// makeMembrane returns the membrane of x, and makes it first if there is none.
func (x *Relay) makeMembrane() *session.Membrane {
	if x.membrane == nil {
		m := x.v.core.NewMembrane()
		m.Owner, m.IsShallow, m.Check, m.Unused = x, true, x.check, func() {}
		x.membrane = m
	}
	return x.membrane
}

// check implements session.Membrane.Check.
func (x *Relay) check(c *session.Call, isCallback bool) error {
	if x.bound != nil && x.bound.Err() != nil { // The membrane is revoked a moment later.
		return engine.ExceptionOf(context.Cause(x.bound))
	}
	if x.only == nil {
		return nil
	}
	x.v.dropClients(c)
	if isCallback {
		return nil
	}
	return x.only.check(c.Method)
}

// Distribute sends each call to the object that choose returns, instead of the object set by Connect. The relay borrows the client.
// choose must not block. Call Distribute before anybody else has the relay.
func (x *Relay) Distribute(choose func() capnp.Client) { x.choose = choose }

// HoldWhenLost makes the relay hold its calls as soon as its object is lost. The owner must still watch the object, and then call Hold and
// Connect. Without HoldWhenLost, calls fail until the owner has called Hold, although they were never sent. Call HoldWhenLost before anybody
// else has the relay.
func (x *Relay) HoldWhenLost() { x.moves = true }

// Connect forwards calls to c: first the waiting calls, in their order, then new ones. It takes ownership of c. The relay must hold its
// calls. Connect and Hold must not be called at the same time.
func (x *Relay) Connect(c capnp.Client) {
	to := x.v.local.Find(c)
	c.Release()
	x.v.local.Loop.Run(func() {
		last, next := x.to, x.next
		x.to, x.next = nil, nil
		if next != nil { // Calls that wait come first: no other call is delivered before the end of the turn.
			next.Resolve(to.Hold())
		}
		if x.err != nil || to == session.Null {
			to.Release()
		} else {
			x.to = to
		}
		release(last)
	})
}

// release releases d, in a turn. It may be nil.
func release(d graph.Destination) {
	if d != nil {
		d.Release()
	}
}

// Hold makes new calls wait for the next Connect. It returns the object that the relay was connected
// to, or null. The caller must release it.
func (x *Relay) Hold() (to capnp.Client) {
	x.v.local.Loop.Run(func() {
		if x.next == nil && x.to != nil {
			to, x.to = x.v.local.Client(x.to), nil
		}
	})
	return to
}

// Explain sets why calls wait. Local callers whose contexts end meanwhile find it in their errors. nil
// means that calls do not wait.
func (x *Relay) Explain(why error) { x.why.Store(&why) }

// End fails all waiting and new calls with err. Only the first End counts. Calls that were forwarded continue: see Bind.
func (x *Relay) End(err error) {
	err = engine.ErrorOf(err)
	x.v.local.Loop.Run(func() {
		if x.err != nil {
			return
		}
		to, next := x.to, x.next
		x.to, x.next, x.err = nil, nil, err
		x.v.reported.Delete(x)
		if x.ended != nil {
			close(x.ended)
		}
		if next != nil {
			next.Resolve(&graph.Broken{Err: engine.ExceptionOf(err)})
		}
		release(to)
	})
}

// Unused returns a channel that is closed when nothing refers to the relay any more, and no call
// waits.
func (x *Relay) Unused() <-chan struct{} { return x.inUse.Done() }

// IsUnused reports whether the channel of Unused is closed.
func (x *Relay) IsUnused() bool { return x.inUse.Err() != nil }

// relayed implements engine.Host for a Relay.
type relayed Relay

var (
	_ engine.Host   = (*relayed)(nil)
	_ engine.Known  = (*relayed)(nil)
	_ engine.Holder = (*relayed)(nil)
)

// Deliver implements engine.Host.
func (r *relayed) Deliver(c *session.Call) turns.Task {
	x, local := (*Relay)(r), r.v.local
	other := slices.IndexFunc(x.others, func(o answerer) bool { return o.interfaceID == c.Method.Interface })
	switch {
	case c.Method.Interface == vatnet.Watched_TypeID && x.err == nil:
		if x.ended == nil {
			x.ended = make(chan struct{})
		}
		return calls.Answer(local.Engine, c, func(m *calls.Incoming) error { return m.Park(x.ended, func() error { return x.err }) })
	case other >= 0:
		c.Object.Hold()
		bound := engine.BoundOf(c)
		c.Owner = nil // Owner may be the memory for a method, and no method runs here that could be canceled.
		engine.Bind(c, bound)
		return turns.Func(func() {
			local.Runners.Go(func() {
				to := x.others[other].by()
				local.Loop.Do(&turns.Attempt{Try: func() {
					c.Object.Release()
					x.forward(c, local.Take(to), nil)
				}, GiveUp: c.Results.Fail})
			})
		})
	case x.err != nil:
		c.Fail(engine.ExceptionOf(x.err))
		return nil
	case x.choose != nil:
		x.forward(c, local.Target(x.choose()), x.membrane)
		return nil
	}
	if x.moves && x.next == nil && x.to != nil && session.IsLost(x.to) {
		x.to.Release()
		x.to = nil
	}
	if x.to == nil {
		x.waits++
		x.next, x.to = local.BeginPromise(x.endWait)
	}
	x.forward(c, x.to.Hold(), x.membrane)
	return nil
}

// forward forwards c to d, between turns, through m unless that is nil. It takes ownership of d.
func (x *Relay) forward(c *session.Call, d graph.Destination, m *session.Membrane) {
	defer d.Release()
	if m != nil {
		engine.Bind(c, x.bound)
		m.Forward(c, d)
		return
	}
	if c.Relays == session.MaxRelays {
		c.Fail(session.ErrCircle)
		return
	}
	next := &session.Call{Method: c.Method, Content: c.Content, Size: c.Size, Caps: c.Caps, Caller: c.Caller, Relays: c.Relays + 1}
	next.Owner, c.Owner = c.Owner, nil // a Bound, or the memory for a method
	engine.Bind(next, x.bound)
	c.Content, c.Caps = nil, nil
	c.EndIn(next, d)
}

// About implements engine.Known.
func (r *relayed) About() (own any, first capnp.Method) { return r, first }

// Waits implements engine.Holder.
func (r *relayed) Waits() error {
	if why := r.why.Load(); why != nil {
		return *why
	}
	return nil
}

// Unused implements engine.Host.
func (r *relayed) Unused(o *session.Object) turns.Task {
	x := (*Relay)(r)
	if o.IsUsed() || x.isUnused {
		return nil
	}
	x.isUnused = true
	if x.next != nil { // Only waiting calls still need the promise.
		to := x.to
		x.to = nil
		release(to)
	}
	if x.membrane != nil {
		x.membrane.Release()
	}
	x.checkUnused()
	return nil
}

// endWait is called, in a turn, for each promise on which no call waits any more.
func (x *Relay) endWait() {
	x.waits--
	x.checkUnused()
}

// checkUnused ends the wait for Unused if nothing refers to the relay and no call waits. It runs in a turn.
func (x *Relay) checkUnused() {
	if x.isUnused && x.waits == 0 {
		delete(x.v.relays, x)
		x.v.reported.Delete(x)
		x.endUse()
	}
}
