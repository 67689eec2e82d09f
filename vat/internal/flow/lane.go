package flow

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capability/builtin"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/batch"
	"github.com/vatwork/vatwork/vat/internal/driver"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A Lane stands in for the mailbox of a receiver that senders can only reach through the loop. It has that mailbox's limit,
// and counts this vat's one-way messages and stream items until they have run. All references to the receiver share it.
type Lane struct {
	Credit mailbox.Credit
	Spare  mailbox.Credit // for the one call that the receiver may have in flight while others use up the peer's share

	Peer     atomic.Pointer[session.Session] // where the messages probably leave this vat; may be nil
	Batching atomic.Int32                    // the most messages in a batch; 0 unless route takes batches
	IsImport atomic.Bool                     // The receiver is route itself, and not a relay that may lead elsewhere later.

	// These belong to the loop:
	route        graph.Destination // where the messages went last; not held
	hasAsked     bool              // about route
	takesBatches bool
	begun        uint32 // turns of the receiver, by its latest answer
	knowsLimit   bool   // The limit is from an answer, of route or of an earlier one.
}

const firstBurst = 64 // one-way messages and stream items in flight before a peer has told the limit of their mailbox; beyond: the sender waits for that

// Lanes has the lanes with messages in flight, by the end of their references' routes.
type Lanes struct {
	mu  sync.Mutex
	all map[graph.Destination]laneUse
}

type laneUse struct {
	*Lane
	users int
}

// Use returns the lane of a receiver. If it has none, it gets own.
func (ls *Lanes) Use(receiver graph.Destination, own *Lane) *Lane {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.all == nil {
		ls.all = map[graph.Destination]laneUse{}
	}
	u := ls.all[receiver]
	u.Lane, u.users = cmp.Or(u.Lane, own), u.users+1
	ls.all[receiver] = u
	return u.Lane
}

// Unuse undoes Use.
func (ls *Lanes) Unuse(receiver graph.Destination) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if u := ls.all[receiver]; u.users > 1 {
		u.users--
		ls.all[receiver] = u
	} else {
		delete(ls.all, receiver)
	}
}

// Find returns the lane for the first message of a reference, in a turn.
func (ls *Lanes) Find(e *driver.Driver, to graph.Destination) *Lane {
	l := ls.Use(graph.End(to), new(Lane))
	ls.Unuse(graph.End(to))
	l.Follow(e, to)
	return l
}

// TakesBatches reports whether a batch can go to route, in a turn.
func (l *Lane) TakesBatches(route graph.Destination) bool {
	return route == l.route && l.takesBatches && session.BatchTarget(route) != nil
}

// A Receiver is a driver.Host with a mailbox.
type Receiver interface{ Limit() mailbox.Amount }

// hostAt returns the driver.Host that d is the destination for, or nil.
func hostAt(d graph.Destination) any {
	if o, isObject := d.(*session.Object); isObject {
		return o.Host
	}
	return nil
}

// A Forwarder is a Host that passes calls on.
type Forwarder interface {
	// Forwards returns where all calls go unchanged at the moment, or nil. It is called in a turn.
	Forwards() graph.Destination
}

// RouteOf returns the end of the route from d, beyond a Forwarder.
func RouteOf(d graph.Destination) graph.Destination {
	if f, ok := hostAt(graph.End(d)).(Forwarder); ok {
		d = cmp.Or(f.Forwards(), d)
	}
	return graph.End(d)
}

// Follow updates l for a message that goes to d, in a turn. Once several are in flight, it asks the receiver about itself.
func (l *Lane) Follow(e *driver.Driver, d graph.Destination) {
	route := RouteOf(d)
	behind := session.Behind(route, nil)
	peer := session.NextHostOf(behind)
	if l.Peer.Load() != peer {
		l.Peer.Store(peer)
	}
	if route != l.route {
		l.route, l.hasAsked, l.takesBatches = route, false, false
		l.IsImport.Store(route == graph.End(d))
		_, limit := l.Credit.Usage()
		switch local, isLocal := hostAt(behind).(Receiver); {
		case isLocal:
			l.hasAsked, l.knowsLimit, limit = true, true, local.Limit()
		case l.knowsLimit:
		case peer != nil && peer.TellsMailboxLimits():
			limit = mailbox.Amount{Count: firstBurst, Bytes: mailbox.DefaultBytes}
		default:
			limit = mailbox.Default
		}
		l.setLimit(e, limit)
	}
	if l.hasAsked {
		return
	}
	_, isPromise := behind.(*graph.Reference)
	if used, _ := l.Credit.Usage(); used.Count > 1 && (peer != nil || !isPromise) {
		l.hasAsked = true
		l.ask(e, d, peer)
	}
}

// setLimit sets the receiver's limit, as far as promises, relays and peers on the way can hold that much.
func (l *Lane) setLimit(e *driver.Driver, n mailbox.Amount) {
	limits := e.Core.Limits()
	n.Count, n.Bytes = min(n.Count, limits.Pipelined/2, limits.Calls/4), min(n.Bytes, limits.EmbargoBytes/2, limits.CallBytes/2)
	l.Credit.SetLimit(n)
	most := 0
	if l.takesBatches { // Credit returns by the batch, so several have to be in flight.
		most = max(min(batch.MaxMessages, n.Count/4), 1)
	}
	l.Batching.Store(int32(most))
}

// AskLimit is the method of vatnet.Serving that returns the limit of a mailbox.
var AskLimit = rpc.Method{Interface: builtin.Serving.ID(), Ordinal: 1}

// ask asks for the limit of the receiver's mailbox, and whether it takes batches. An empty batch asks the latter.
func (l *Lane) ask(e *driver.Driver, d graph.Destination, peer *session.Session) {
	route := l.route
	if peer == nil || peer.TellsMailboxLimits() {
		e.Put(d, AskLimit, nil, func(results capnp.Struct, _ error) turns.Task {
			if l.route == route {
				count, bytes := int(min(results.Uint64(0), 1<<30)), int(min(results.Uint64(8), 1<<30))
				l.knowsLimit, l.begun = true, results.Uint32(16)
				l.setLimit(e, mailbox.Amount{Count: cmp.Or(count, mailbox.DefaultCalls), Bytes: cmp.Or(bytes, mailbox.DefaultBytes)})
			}
			return nil
		})
	}
	limits := e.Core.Limits()
	if session.BatchTarget(route) == nil || min(limits.CallBytes/16, limits.MessageBytes) < 2*batch.FullBytes {
		return
	}
	e.Put(route, batch.Deliver, nil, func(_ capnp.Struct, err error) turns.Task {
		if l.route == route {
			_, limit := l.Credit.Usage()
			l.takesBatches = err == nil
			l.setLimit(e, limit)
		}
		return nil
	})
}

const progressTimeout = 2 * time.Second // how long a stalled sender waits to hear whether its receiver makes progress; beyond: overloaded

// HasAdvanced asks whether the receiver has begun a turn since its last answer. Credit returns by the batch, so it says little
// about a slow receiver. to is called in a turn.
func (l *Lane) HasAdvanced(e *driver.Driver, to func() graph.Destination) bool {
	answer := make(chan bool, 1)
	e.Loop.Do(turns.Func(func() {
		if peer := l.Peer.Load(); peer == nil || !peer.TellsMailboxLimits() {
			answer <- false
			return
		}
		e.Put(to(), AskLimit, nil, func(results capnp.Struct, err error) turns.Task {
			before := l.begun
			if err == nil {
				l.begun = results.Uint32(16)
			}
			answer <- l.begun != before
			return nil
		})
	}))
	select {
	case hasAdvanced := <-answer:
		return hasAdvanced
	case <-time.After(progressTimeout):
		return false
	}
}
