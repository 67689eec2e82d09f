package session

import (
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session/provision"
)

// These types implement embargoQueue. So do detourEmbargo and join.

// A loopback waits for its Disembargo to come back from the peer.
type loopback struct{ *graph.Embargo }

func (l loopback) waiting() int                 { return l.Ref.Waiting() }
func (l loopback) resume(graph.Destination)     { l.Lift(nil) }
func (l loopback) interrupt(err *rpc.Exception) { l.Lift(err) }
func (l loopback) free()                        {}

// A probeEmbargo waits for the response to a probe.
type probeEmbargo struct {
	entry    embargo
	held     *graph.Embargo
	response Response
}

// awaitProbe returns the response for a probe to the peer, which lifts held.
func (s *Session) awaitProbe(held *graph.Embargo) *Response {
	p := &probeEmbargo{held: held, response: Response{vat: s.vat, holds: 1}}
	p.entry = embargo{kind: embargoProbe, queue: p}
	e := s.addEmbargo(&p.entry)
	held.GiveUp = func() { e.Receive(msgUnused{}) }
	p.response.whenReturned(func() { e.Receive(msgLift{}) })
	return &p.response
}

func (p *probeEmbargo) waiting() int                 { return p.held.Ref.Waiting() }
func (p *probeEmbargo) resume(graph.Destination)     { p.held.Lift(lostRoute(p.response.failure)) }
func (p *probeEmbargo) interrupt(err *rpc.Exception) { p.held.Lift(err) }
func (p *probeEmbargo) free()                        { p.response.Release() } // cancels an open probe

// Embargoed implements provision.Accepter. The calls that the peer has pipelined on its Accept wait here, at the host.
func (a *answer) Embargoed() provision.Embargo {
	return a.s.addEmbargo(&embargo{kind: embargoHandoff, queue: a})
}

func (a *answer) resume(next graph.Destination) { a.Deliver(next) }
func (a *answer) free()                         {}

// interrupt answers a parked Accept with a broken capability. An exception would not fail any call: the recipient would
// resend them all through its vine.
func (a *answer) interrupt(err *rpc.Exception) {
	a.s.vat.provisions.Forget(a.introduction, a)
	a.Deliver(&graph.Broken{Err: err})
}

// Embargoed implements provision.Accepter. This vat is both recipient and host, so the embargo belongs to the session
// that the Disembargo was sent on.
func (a *openAccept) Embargoed() provision.Embargo {
	return a.from.addEmbargo(&embargo{kind: embargoHandoffHere, queue: a})
}

func (a *openAccept) waiting() int                  { return a.ref.Waiting() }
func (a *openAccept) resume(next graph.Destination) { a.Deliver(next) }
func (a *openAccept) free()                         {}

func (a *openAccept) interrupt(err *rpc.Exception) {
	a.from.vat.provisions.Forget(a.Introduction(), a)
	if !a.isDecided { // otherwise a turn has failed
		a.end(HandoffBroken, err, &graph.Broken{Err: err})
	}
}
