package engine

import (
	"cmp"
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capability/builtin"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/batch"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A lane stands in for the mailbox of a receiver that senders can only reach through the loop. It has that mailbox's limit,
// and counts this vat's one-way messages and stream items until they have run. All references to the receiver share it.
type lane struct {
	credit mailbox.Credit
	spare  mailbox.Credit // for the one call that the receiver may have in flight while others use up the peer's share

	peer     atomic.Pointer[session.Session] // where the messages probably leave this vat; may be nil
	batching atomic.Int32                    // the most messages in a batch; 0 unless route takes batches
	isImport atomic.Bool                     // The receiver is route itself, and not a relay that may lead elsewhere later.

	// These belong to the loop:
	route        graph.Destination // where the messages went last; not held
	hasAsked     bool              // about route
	takesBatches bool
	knowsLimit   bool // The limit is from an answer, of route or of an earlier one.
}

const firstBurst = 64 // one-way messages and stream items in flight before a peer has told the limit of their mailbox; beyond: the sender waits for that

// lanes has the lanes with messages in flight, by the end of their references' routes.
type lanes struct {
	mu  sync.Mutex
	all map[graph.Destination]laneUse
}

type laneUse struct {
	*lane
	users int
}

// use returns the lane of a receiver. If it has none, it gets own.
func (ls *lanes) use(receiver graph.Destination, own *lane) *lane {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.all == nil {
		ls.all = map[graph.Destination]laneUse{}
	}
	u := ls.all[receiver]
	u.lane, u.users = cmp.Or(u.lane, own), u.users+1
	ls.all[receiver] = u
	return u.lane
}

func (ls *lanes) unuse(receiver graph.Destination) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if u := ls.all[receiver]; u.users > 1 {
		u.users--
		ls.all[receiver] = u
	} else {
		delete(ls.all, receiver)
	}
}

// findLane returns the lane for the first message of a reference, in a turn.
func (e *Engine) findLane(to graph.Destination) *lane {
	l := e.lanes.use(graph.End(to), new(lane))
	e.lanes.unuse(graph.End(to))
	l.follow(e, to)
	return l
}

// A Forwarder is a Host that passes calls on.
type Forwarder interface {
	// Forwards returns where all calls go unchanged at the moment, or nil. It is called in a turn.
	Forwards() graph.Destination
}

// routeOf returns the end of the route from d, beyond a Forwarder.
func routeOf(d graph.Destination) graph.Destination {
	if o, isObject := graph.End(d).(*session.Object); isObject {
		if f, ok := o.Host.(Forwarder); ok {
			d = cmp.Or(f.Forwards(), d)
		}
	}
	return graph.End(d)
}

// follow updates l for a message that goes to d, in a turn. Once several are in flight, it asks the receiver about itself.
func (l *lane) follow(e *Engine, d graph.Destination) {
	route := routeOf(d)
	behind := session.Behind(route, nil)
	peer := session.NextHostOf(behind)
	if l.peer.Load() != peer {
		l.peer.Store(peer)
	}
	if route != l.route {
		l.route, l.hasAsked, l.takesBatches = route, false, false
		l.isImport.Store(route == graph.End(d))
		_, limit := l.credit.Usage()
		switch b := bindingAt(behind); {
		case b != nil:
			l.hasAsked, l.knowsLimit, limit = true, true, b.box.Limit()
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
	if used, _ := l.credit.Usage(); used.Count > 1 && (peer != nil || !isPromise) {
		l.hasAsked = true
		l.ask(e, d, peer)
	}
}

// setLimit sets the receiver's limit, as far as promises, relays and peers on the way can hold that much.
func (l *lane) setLimit(e *Engine, n mailbox.Amount) {
	limits := e.Core.Limits()
	n.Count, n.Bytes = min(n.Count, limits.Pipelined/2, limits.Calls/4), min(n.Bytes, limits.EmbargoBytes/2, limits.CallBytes/2)
	l.credit.SetLimit(n)
	most := 0
	if l.takesBatches { // Credit returns by the batch, so several have to be in flight.
		most = max(min(batch.MaxMessages, n.Count/4), 1)
	}
	l.batching.Store(int32(most))
}

// askLimit is the method of vatnet.Serving that returns the limit of a mailbox.
var (
	askLimit     = rpc.Method{Interface: builtin.Serving.ID(), Ordinal: 1}
	limitResults = capnp.ObjectSize{DataSize: 16}
)

// ask asks for the limit of the receiver's mailbox, and whether it takes batches. An empty batch asks the latter.
func (l *lane) ask(e *Engine, d graph.Destination, peer *session.Session) {
	route := l.route
	if peer == nil || peer.TellsMailboxLimits() {
		e.put(d, askLimit, nil, func(results capnp.Struct, _ error) turns.Task {
			if l.route == route {
				count, bytes := int(min(results.Uint64(0), 1<<30)), int(min(results.Uint64(8), 1<<30))
				l.knowsLimit = true
				l.setLimit(e, mailbox.Amount{Count: cmp.Or(count, mailbox.DefaultCalls), Bytes: cmp.Or(bytes, mailbox.DefaultBytes)})
			}
			return nil
		})
	}
	limits := e.Core.Limits()
	if plainPath != "" || session.BatchTarget(route) == nil || min(limits.CallBytes/16, limits.MessageBytes) < 2*batch.FullBytes {
		return
	}
	e.put(route, batch.Deliver, nil, func(_ capnp.Struct, err error) turns.Task {
		if l.route == route {
			_, limit := l.credit.Usage()
			l.takesBatches = err == nil
			l.setLimit(e, limit)
		}
		return nil
	})
}

// tellLimit answers askLimit, between turns.
func (b *binding) tellLimit(c *session.Call) {
	content, results, err := wire.NewContent(limitResults)
	if err != nil {
		c.Fail(err)
		return
	}
	results.SetUint64(0, uint64(b.box.Limit().Count))
	results.SetUint64(8, uint64(b.box.Limit().Bytes))
	graph.ReleaseAll(c.Caps)
	c.Results.Return(content, content.Size(), nil)
}

// An ownCall is a call of the engine itself. ended gets its results or its failure, between turns.
type ownCall struct {
	session.LocalCall
	ended func(results capnp.Struct, err error) turns.Task
	e     *Engine
}

// put sends a one-way message, in a turn. It takes ownership of params, which may be nil.
func (e *Engine) put(to graph.Destination, m rpc.Method, params *wire.Content, ended func(capnp.Struct, error) turns.Task) {
	x := &ownCall{ended: ended, e: e}
	e.Core.Begin(&x.LocalCall, x)
	x.Method, x.Caller = m, oneWayCaller
	if params != nil {
		x.Content, x.Size = params, params.Size()
	}
	to.Put(&x.Call)
}

func (x *ownCall) Returned() turns.Task {
	defer x.Results.Forget()
	if failure := x.Results.Failure(); failure != nil {
		return x.ended(capnp.Struct{}, failure)
	}
	var root capnp.Ptr
	var err error
	if content, ok := x.Results.Content().(*wire.Content); ok {
		root, err = content.Message().Root()
	}
	return x.ended(root.Struct(), err)
}

func (x *ownCall) Fail(err error) { x.e.After(x.ended(capnp.Struct{}, err)) }
