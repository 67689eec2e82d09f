package relay

import (
	"cmp"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/streams"
)

// A relay refuses what follows a stream whose items have gone to another object. A stream of this vat records its own route: see
// streams.Link.Visit. For those of peers, a relay that has moved remembers which have begun since. It refuses any other, so forgetting
// one can't hide a move.
//
// A durable object that moves stays the same for streams whose items have all stored their effect. The results of the others say so.

// moves is what a relay knows about its objects. It belongs to the loop.
type moves struct {
	last   graph.Destination // where the calls went last; not held, and only compared
	begun  streams.Recent[bool]
	pinned session.OpenItems // to the only member of a group: see spread
}

var (
	movedTarget     = &graph.Broken{Err: fault.ExceptionOf(streams.ErrMoved)}
	restartedTarget = &graph.Broken{Err: fault.ExceptionOf(streams.ErrRestarted)}
)

// Object implements streams.Relay.
func (h *relayHost) Object() uint32 {
	if h.group.Load().HasSeveral() {
		return streams.Several
	}
	return h.objects.Load()
}

// HasLeftStuck implements streams.Relay.
func (h *relayHost) HasLeftStuck(object uint32) bool { return h.stuck.Load() > object }

// NoteStuck says that the last object still has calls, and begins none. It is called before Replace.
func (x *Relay) NoteStuck() { x.stuck.Store(x.objects.Load() + 1) }

// Replace says that the next Connect or Bypass of a reconnecting reference has another object than the last one.
func (x *Relay) Replace() { x.table.local.Loop.RunAfter(x.replace) }

// replace records that later calls go to another object, in a turn.
func (x *Relay) replace() {
	x.objects.Add(1)
	x.moves.begun = streams.Recent[bool]{}
}

// leadTo is for a relay whose owner doesn't say when it has another object. It runs in a turn.
func (x *Relay) leadTo(to graph.Destination) {
	end := graph.End(to)
	if x.moves.last != nil && x.moves.last != end {
		x.replace()
	}
	x.moves.last = end
}

// checkMove returns to, the relay's destination for c, or else one that refuses c.
func (x *Relay) checkMove(c *session.Call, to graph.Destination) graph.Destination {
	switch {
	case c.Caller == nil:
	case x.moves == nil && !x.hasItemsOf(c):
		return restartedTarget
	case x.moves != nil && !x.mayPass(c):
		return movedTarget
	}
	return to
}

func (x *Relay) mayPass(c *session.Call) bool {
	h, id := (*relayHost)(x), c.Caller.OrderedBy()
	if link := c.Caller.Link; link != nil {
		return link.Visit(h)
	}
	object, begun := h.Object(), &x.moves.begun
	if id == 0 || object == 0 {
		return true
	}
	isWhole := !c.Caller.Continues() || object != streams.Several && begun.Get(id)
	if c.Caller.Behind == 0 { // After a refusal, the sender knows, unless that was only a dead letter.
		begun.Set(id, true)
	}
	return isWhole
}

// hasItemsOf reports whether the host of a durable object has the unstored items that c follows. It watches c if that is an item.
func (x *Relay) hasItemsOf(c *session.Call) bool {
	h, link := (*relayHost)(x), c.Caller.Link
	id, host := c.Caller.OrderedBy(), h.Object()
	if link != nil && link.HasMoved() {
		return false
	}
	if x.unstored != nil && id != 0 {
		if !c.Caller.Continues() {
			x.unstored.Set(id, 0)
		} else if at := x.unstored.Get(id); at != 0 && at != host {
			return false
		}
	}
	if c.IsOpenItem() {
		c.OnResults(func(results rpc.Content) {
			if engine.IsUnstored(results) {
				x.unstored = cmp.Or(x.unstored, new(streams.Recent[uint32]))
				x.unstored.Set(id, host)
				if link != nil && link.Kind == streams.OfItem { // for calls that have no ID, or pass the reference on
					link.Pin(h, host)
				}
			}
		})
	}
	return true
}
