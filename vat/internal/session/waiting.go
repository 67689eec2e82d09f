package session

import "github.com/vatwork/vatwork/vat/internal/graph"

// This file bounds the queue of a promise.
//
// The sender of a one-way message or stream item has waited for credit, and can't be told of a refusal any more. Several
// senders may each use all their credit on one promise. So such messages count apart from calls, and only in bytes.

// hasCredit reports whether c is a message whose sender keeps to a credit: local code, or a node.
func (c *Call) hasCredit() bool {
	return c.IsMessage() && (c.From == nil || c.From.isNode() && c.From.has(MessageBudget))
}

// A queueLimit is a limit on the messages that wait at one promise.
type queueLimit uint8

const (
	noQueueLimit queueLimit = iota
	limitCredited
	limitCalls
	limitCallBytes
)

// limitAt returns the limit that keeps c out of the queue of ref.
func (c *Call) limitAt(ref *graph.Reference) queueLimit {
	limits := &c.Results.vat.cfg.Limits
	switch hasCredit := c.hasCredit(); {
	case hasCredit && ref.Load.CreditedBytes >= limits.PeerBytes/6: // They may all leave for one peer.
		return limitCredited
	case hasCredit:
	case c.isBeyond(callsAt(ref)+1, limits.Pipelined, reservedCalls):
		return limitCalls
	case c.isBeyond(ref.Load.Bytes+c.cost(), limits.EmbargoBytes, reservedBytes):
		return limitCallBytes
	}
	return noQueueLimit
}

// enterQueue counts c among the messages that wait at ref, or returns why there is no room.
func (c *Call) enterQueue(ref *graph.Reference) error {
	v := c.Results.vat
	switch limits := &v.cfg.Limits; c.limitAt(ref) {
	case limitCredited:
		return v.Overloaded("PeerBytes", limits.PeerBytes, "messages that wait on one promise, which may take a sixth")
	case limitCalls:
		return v.CheckWaiting(callsAt(ref))
	case limitCallBytes:
		return v.Overloaded("EmbargoBytes", limits.EmbargoBytes, "parameters of calls that wait on one promise")
	}
	c.isCredited = c.hasCredit()
	c.addTo(&ref.Load, 1)
	return nil
}

// addTo adds c to load if sign is 1, and removes it if sign is -1.
func (c *Call) addTo(load *graph.Load, sign int) {
	if c.isCredited {
		load.Credited, load.CreditedBytes = load.Credited+sign, load.CreditedBytes+sign*c.cost()
	} else {
		load.Bytes += sign * c.cost()
	}
}

// callsAt returns how many of the messages that wait at ref count for Limits.Pipelined.
func callsAt(ref *graph.Reference) int { return ref.Waiting() - ref.Load.Credited }
