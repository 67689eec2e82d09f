package graph

import "errors"

// A Destination is something a message can be sent to. When Put returns, the message is on a wire,
// in the queue of an object, or in the queue of a reference that is held.
type Destination interface {
	// Put sends m on its way. It takes ownership of m.
	Put(m Message)
	// Hold counts one more holder and returns the destination itself.
	Hold() Destination
	// Release counts one holder less. The last release ends the destination.
	Release()
}

// Holds counts the holders of something that Release gives up.
type Holds int32

// Drop counts one holder less, and reports whether that was the last one.
func (h *Holds) Drop() (wasLast bool) {
	if *h--; *h < 0 {
		panic("graph: released more often than held")
	}
	return *h == 0
}

// A Message is a call, or a marker: a Disembargo or a probe that follows calls on their route.
type Message interface {
	// Fail is called if the message cannot be delivered, with the reason.
	Fail(err error)
	// WaitAt is called when the message is about to wait in the queue of r. It reports false if the
	// message must not wait: nobody needs it any more, or too many wait there. If nobody needs it
	// later, the message calls r.Withdraw.
	WaitAt(r *Reference) bool
}

// A Passage is a destination that leads on to another one and has no queue. Peers address passages.
type Passage interface {
	Destination
	// Next returns where messages go from here. The caller must not release it.
	Next() Destination
}

// A Wire is a destination at a peer.
type Wire interface {
	Destination
	// Loopback sends a Disembargo behind all earlier messages. When it has come back, e is lifted.
	Loopback(e *Embargo)
	// Probe sends a call that no object implements behind all earlier messages. When it has been
	// answered, e is lifted. Before it sends the call, it sets e.GiveUp.
	Probe(e *Embargo)
	// Promise returns a pointer to a field of the wire. The field has the only reference in the state
	// AtPeer that leads here, or nil.
	Promise() **Reference
}

// A Contact is a capability at a third vat that has not been picked up yet.
type Contact interface {
	// Accept picks the capability up for r and takes ownership of the contact. If embargo is true,
	// earlier messages to r went through the introducer, and the host must hold new ones until the
	// earlier ones have come.
	Accept(r *Reference, embargo bool)
	// Release gives the contact up.
	Release()
}

// An Attachment has room for what the layer above keeps with a destination, such as a client for it.
// Long-lived destinations embed one.
type Attachment struct{ own any }

// Attached returns a pointer to the value of the layer above.
func (a *Attachment) Attached() *any { return &a.own }

// Broken is a destination that fails all messages.
type Broken struct{ Err error }

// ErrCycle is the error of a promise that was resolved to itself.
var ErrCycle = errors.New("promise resolved to itself")

func (b *Broken) Put(m Message)     { m.Fail(b.Err) }
func (b *Broken) Hold() Destination { return b }
func (b *Broken) Release()          {}

// End returns the end of the route from d, as far as this vat knows it: a destination that does not
// change, or a reference that can still move. The caller must not release it.
func End(d Destination) Destination {
	return follow(d, func(r *Reference) bool { return r.state != Fixed })
}

// Busy returns the first reference on the route from d that still has queued messages to send, or
// nil. A new message that took another route could overtake them. The watchers of the reference are
// notified when it has sent them.
func Busy(d Destination) *Reference {
	r, _ := follow(d, func(r *Reference) bool { return r.state == Held || len(r.moving) > 0 }).(*Reference)
	return r
}

// follow returns the first reference on the route from d for which ends is true. If there is none, it
// returns the last destination of the route.
func follow(d Destination, ends func(r *Reference) bool) Destination {
	for {
		switch x := d.(type) {
		case *Reference:
			if ends(x) {
				return x
			}
			d = x.via
		case Passage:
			d = x.Next()
		default:
			return d
		}
	}
}

// ReleaseAll releases all destinations.
func ReleaseAll(all []Destination) {
	for _, d := range all {
		d.Release()
	}
}
