package engine

import (
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// An outbox is the state of a reference whose messages go through the loop.
type outbox struct {
	// These describe the reference's route as of its latest message.
	lane         atomic.Pointer[flow.Lane]
	isPlain      atomic.Bool // see flow.Route
	isFixed      atomic.Bool // No relay or promise is on the way, so the receiver stays the same.
	takesBundles atomic.Bool // see session.TakesBundles
	hasAwaited   atomic.Bool // see awaitPickup
	// validFor is Engine.relayChanges plus one if only a relay can change the route, and otherwise 0.
	validFor atomic.Uint64

	sent  atomic.Pointer[sentMessages] // see countMessage; usually nil
	watch streamWatch

	mu   sync.Mutex // guards what follows
	open *parcel    // takes more messages, because it is the reference's latest event; may be nil
}

// needOutbox returns the outbox of r, for a message that is about to go through e.
func (r *Ref) needOutbox(e *Engine) *outbox {
	if r.outbox.Load() == nil {
		r.outbox.CompareAndSwap(nil, r.newOutbox(e))
	}
	o := r.outbox.Load()
	if s := r.source; s != nil && s.outbox.Load() != o {
		r.seal() // A message that joined its parcel would overtake those on other references to the relay.
		s.outbox.Store(o)
	}
	return o
}

// newOutbox waits for a turn to find the route of r, unless an earlier reference to the same relay still knows it.
func (r *Ref) newOutbox(e *Engine) *outbox {
	o := new(outbox)
	if r.source == nil || !o.copyRoute(r.source.outbox.Load(), e) {
		e.Loop.Run(func() {
			o.refresh(e, r, false)
			if shortcutOf(r.to).binding != nil { // so that its relays count the first message
				r.findRoute()
			}
		})
	}
	return o
}

// copyRoute copies the route of another outbox, which may be nil, and reports whether that route is current.
//
// It copies only routes to other vats. Calls on a local object can bypass the loop, but not while messages are in transit, and a
// sender that never waits for a turn would pile those up.
func (o *outbox) copyRoute(from *outbox, e *Engine) bool {
	if from == nil || !from.takesBundles.Load() {
		return false
	}
	o.validFor.Store(from.validFor.Load()) // first, because follow stores it last
	o.lane.Store(from.lane.Load())
	o.isPlain.Store(from.isPlain.Load())
	o.takesBundles.Store(from.takesBundles.Load())
	return o.isCurrent(e) && !from.isFixed.Load() // A route through a relay is fixed only for a reference that was released.
}

// refresh finds the lane for the next message on r, in a turn. If isWaiting is true, a sender waits for r to resolve.
func (o *outbox) refresh(e *Engine, r *Ref, isWaiting bool) *flow.Lane {
	if isWaiting {
		graph.PickUpEagerly(flow.RouteOf(r.destination()).Receiver)
	}
	route := flow.RouteOf(r.destination())
	l := e.lanes.Find(route)
	o.follow(e, r, l, route)
	return l
}

// follow records the route of r, in a turn.
func (o *outbox) follow(e *Engine, r *Ref, l *flow.Lane, route flow.Route) {
	isFixed := route.IsFinal() && route.Receiver == graph.End(r.destination())
	if o.lane.Load() != l || o.isPlain.Load() != route.IsPlain || o.isFixed.Load() != isFixed { // Loads are cheaper than stores.
		o.isFixed.Store(isFixed)
		o.isPlain.Store(route.IsPlain)
		o.lane.Store(l)
	}
	if takes := route.IsPlain && session.TakesBundles(route.Receiver); takes != o.takesBundles.Load() {
		o.takesBundles.Store(takes)
	}
	validFor := uint64(0)
	if route.IsFinal() {
		validFor = e.relayChanges.Load() + 1
	}
	if o.validFor.Load() != validFor {
		o.validFor.Store(validFor)
	}
}

// isCurrent reports whether the route is known to be what follow has recorded.
func (o *outbox) isCurrent(e *Engine) bool { return o.validFor.Load() == e.relayChanges.Load()+1 }

// NoteRelayChange is called in a turn that may change where a relay leads.
func (e *Engine) NoteRelayChange() { e.relayChanges.Add(1) }

// DivertStreams is flow.Lanes.Divert.
func (e *Engine) DivertStreams(promise *graph.Reference, queueOf func(stream uint32) graph.Destination) {
	e.lanes.Divert(promise, queueOf)
}

// seal closes the open parcel of r, because a message that joined it would overtake a call that was just queued. It must
// be called after the call is in the loop's queue: until then, another goroutine can open a parcel ahead of the call.
func (r *Ref) seal() {
	if o := r.outbox.Load(); o != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.open = nil
	}
}
