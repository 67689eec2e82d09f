package session

import (
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session/provision"
)

// An embargo is the table entry of a queue that holds calls so that they don't overtake earlier ones. Every such queue
// has one, which makes it an actor. Only the id of a loopback appears on the wire.
type embargo struct {
	s     *Session
	id    uint32
	queue embargoQueue
}

// An embargoQueue holds the calls of an embargo.
type embargoQueue interface {
	waiting() int
	// interrupt fails the held calls and all later ones with err. Calls that were sent earlier still arrive.
	interrupt(err *rpc.Exception)
}

// addEmbargo lists queue in the table of s, as e.
func (s *Session) addEmbargo(e *embargo, queue embargoQueue) *embargo {
	s.takePart()
	e.s, e.queue = s, queue
	s.embargoes.add(e, &e.id)
	return e
}

// Remove takes e out of its table, unless it was never added or is gone already.
func (e *embargo) Remove() {
	if s := e.s; s != nil && s.embargoes.get(e.id) == e {
		s.takePart()
		s.embargoes.remove(e.id)
	}
}

// lose removes e, because its session has ended. Only a loopback depends on the table: the other queues end when their
// probe fails, or when their provision is lifted or withdrawn.
func (e *embargo) lose() {
	held, isLoopback := e.queue.(loopback)
	if isLoopback {
		held.Ref.Changing()
	}
	e.s.embargoes.remove(e.id)
	if isLoopback {
		held.Lift(e.s.err)
	}
}

func (e *embargo) waiting() int { return e.queue.waiting() }

func (e *embargo) String() string {
	switch e.queue.(type) {
	case *answer:
		return "standing for a handoff"
	case *openAccept:
		return "standing for a handoff to this vat"
	case *probeEmbargo:
		return "standing for a forwarded call"
	case *detourEmbargo:
		return "standing for a direct route"
	case *join:
		return "standing behind another embargo"
	}
	return "standing"
}

// A loopback waits for its Disembargo to come back from the peer. Its id stays in use until then, even if it is stopped.
type loopback struct{ *graph.Embargo }

func (l loopback) waiting() int                 { return l.Ref.Waiting() }
func (l loopback) interrupt(err *rpc.Exception) { l.Break(err) }

// A probeEmbargo waits for the response to a probe.
type probeEmbargo struct {
	entry    embargo
	held     *graph.Embargo
	response Response
}

// awaitProbe returns the response for a probe to the peer, which lifts held.
func (s *Session) awaitProbe(held *graph.Embargo) *Response {
	p := &probeEmbargo{held: held, response: Response{vat: s.vat, holds: 1}}
	s.addEmbargo(&p.entry, p)
	held.GiveUp = p.end
	p.response.whenReturned(func() {
		held.Lift(lostRoute(p.response.failure))
		p.end()
	})
	return &p.response
}

// end cancels the probe, if it has not returned.
func (p *probeEmbargo) end() {
	p.entry.Remove()
	p.response.Release()
}

func (p *probeEmbargo) waiting() int { return p.held.Ref.Waiting() }

func (p *probeEmbargo) interrupt(err *rpc.Exception) {
	p.held.Break(err)
	p.end()
}

// Embargoed implements provision.Accepter. The calls that the peer has pipelined on its Accept wait here, at the host.
func (a *answer) Embargoed() provision.Embargo { return a.s.addEmbargo(new(embargo), a) }

// interrupt answers a parked Accept with a broken capability. An exception would not fail any call: the recipient would
// resend them all through its vine.
func (a *answer) interrupt(err *rpc.Exception) {
	a.s.vat.provisions.Forget(a.introduction, a)
	a.Deliver(&graph.Broken{Err: err})
}

// Embargoed implements provision.Accepter. This vat is both recipient and host, so the embargo belongs to the session
// that the Disembargo was sent on.
func (a *openAccept) Embargoed() provision.Embargo { return a.from.addEmbargo(new(embargo), a) }

func (a *openAccept) waiting() int { return a.ref.Waiting() }

func (a *openAccept) interrupt(err *rpc.Exception) {
	a.from.vat.provisions.Forget(a.Introduction(), a)
	if !a.isDecided { // otherwise a turn has failed
		a.end(HandoffBroken, err, &graph.Broken{Err: err})
	}
}

// list gives j an embargo if one of its references has one. Otherwise j only waits for a promise to resolve.
func (j *join) list() {
	for _, ref := range j.refs {
		if s := sessionOf(ref.Via()); s != nil && ref.State() == graph.Held {
			s.addEmbargo(&j.entry, j)
			return
		}
	}
}

// next returns where the calls of j continue. If one of its references is broken, so is j: earlier calls on that
// reference may still be on their way.
func (j *join) next() graph.Destination {
	for _, ref := range j.refs {
		if broken, ok := graph.End(ref).(*graph.Broken); ok {
			return broken
		}
	}
	return j.refs[0].Hold()
}

func (j *join) waiting() int { return j.ref.Waiting() }

func (j *join) interrupt(err *rpc.Exception) {
	if j.awaited != nil { // otherwise a turn has failed
		j.awaited.Unwatch(j)
		j.awaited = nil
	}
	j.ref.Become(&graph.Broken{Err: err})
	j.end()
}
