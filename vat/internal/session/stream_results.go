package session

import (
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/streams"
)

// A call that follows stream items is sent at once, but its caller gets the results only when the items have ended: see package streams.

// A Poster runs a function in a later turn. Items can end outside of turns, and in other vats.
type Poster func(func())

// A withheld is such a call. The caller's response takes the results of inner, like that of a crossing. Calls that are pipelined on
// it wait for the items, because they may be all that the caller looks at.
type withheld struct {
	link  *streams.Link
	post  Poster
	to    graph.Destination
	outer *Response // of the caller; nil after its end
	inner Response
	call  Call
}

// Withholding returns a destination for one call with the link l, which is put on it in this turn. It borrows to.
func Withholding(to graph.Destination, l *streams.Link, post Poster) graph.Destination {
	if !l.Waits() {
		return to
	}
	return &withheld{link: l, post: post, to: to}
}

func (w *withheld) Hold() graph.Destination { return w }
func (w *withheld) Release()                {}

func (w *withheld) Put(msg graph.Message) {
	call := msg.(*Call)
	outer := call.Results
	// If an item has just failed, the destination refuses the inner call. The caller then gets that item's own error, once.
	if (outer.state != responseOpen || call.IsMessage()) && call.isOver() {
		return
	}
	outer.enter()
	defer outer.Release()
	w.outer, w.call = outer, *call
	w.call.Results, w.call.memory, w.call.IsSole = &w.inner, nil, false
	w.inner = Response{vat: outer.vat, holds: 1, hasRun: outer.hasRun, waiters: []func(){w.update}, charge: outer.charge}
	if outer.charge != nil { // as in Membrane.begin
		delete(outer.charge.session.forgotten.calls, outer)
	}
	outer.call, outer.source, outer.charge, outer.holdsParts = nil, &w.inner, nil, true
	call.Content, call.Caps, call.Owner = nil, nil, nil
	outer.observe(w)
	w.inner.enter()
	defer w.inner.Release()
	for _, stream := range w.link.OpenPassed() {
		caps := w.call.Caps
		if i := stream.Index; i != streams.AnyIndex && i < len(caps) {
			caps = caps[i : i+1]
		}
		for _, passed := range caps {
			outer.vat.sendBarrier(passed, stream.ID)
		}
	}
	w.to.Put(&w.call)
	w.update()
}

// sendBarrier keeps the recipient's calls behind the items of a stream, if to is a pool. They can't wait for items that have called
// Go, which may be waiting for just these calls. So the host fails the stream if one overtakes such an item.
func (v *Core) sendBarrier(to graph.Destination, stream uint32) {
	results := v.NewResponse(nil)
	results.whenReturned(results.Release)
	to.Put(&Call{Method: rpc.Barrier, Caller: &rpc.CallContext{IsStreaming: true, Behind: stream}, Results: results, MayLead: true})
}

// Wake implements streams.Waiter.
func (w *withheld) Wake() { w.post(w.update) }

func (w *withheld) callEnded(*rpc.Exception) {
	w.outer = nil
	w.link.Leave(w)
}

// update does what the items and the call allow by now.
func (w *withheld) update() {
	outer, inner := w.outer, &w.inner
	if outer == nil {
		return
	}
	outer.enter()
	defer outer.Release()
	switch verdict := w.link.Await(w); {
	case verdict == streams.Broken:
		w.finish()
	case inner.state != responseReturned:
		if verdict == streams.Complete {
			outer.leadParts(&w.inner)
		}
	case verdict != streams.Pending, inner.failure != nil && !w.mayBeOfItem(inner.failure):
		w.finish()
	}
}

// mayBeOfItem reports whether the host may have refused the call with the error of an item. The call then waits for that item's own
// answer. Otherwise the next call would report the error again.
func (w *withheld) mayBeOfItem(e *rpc.Exception) bool {
	return w.call.Caller.Stream != 0 && !w.link.Passes() && !e.IsNotRun() && !streams.IsMoved(e)
}

// leadParts lets the calls that are pipelined on r follow inner, its source.
func (r *Response) leadParts(inner *Response) {
	if !r.holdsParts {
		return
	}
	r.holdsParts = false
	for _, p := range r.parts {
		if p.ref.State() == graph.Held {
			p.ref.Become(inner.At(p.path))
		}
	}
}

// finish gives the caller the error of an item, or else the call's own outcome.
func (w *withheld) finish() {
	outer := w.outer
	var own error
	if w.inner.failure != nil {
		own = w.inner.failure
	}
	if err := w.link.Finish(own); err != nil {
		outer.fail(outer.vat.cfg.Streams.Exception(err))
		outer.source = nil
		w.inner.Release()
		return
	}
	outer.leadParts(&w.inner)
	outer.take(&w.inner)
}

// A delayed is a reference in results whose sender has stream items under way. Nobody could report their failure afterward, so the
// recipient gets a promise, which resolves when they have ended, or breaks.
type delayed struct {
	vat  *Core
	link *streams.Link
	post Poster
	to   graph.Destination // held
	ref  *graph.Reference  // owned; nil after the end
}

// AfterItems returns a destination that leads to to once the items of l have run. It takes ownership of to, and the caller must release
// the result.
func (v *Core) AfterItems(to graph.Destination, l *streams.Link, post Poster) graph.Destination {
	d := &delayed{vat: v, link: l, post: post, to: to}
	d.ref = v.NewPromise(d)
	promise := d.ref.Hold()
	d.update()
	return promise
}

// Wake implements streams.Waiter.
func (d *delayed) Wake() { d.post(d.update) }

func (d *delayed) update() {
	if d.ref == nil || d.link.Await(d) == streams.Pending {
		return
	}
	if err := d.link.Finish(nil); err != nil {
		d.ref.Become(&graph.Broken{Err: d.vat.cfg.Streams.Exception(err)})
	} else {
		d.ref.Become(d.to.Hold())
	}
	d.end()
}

// Unused implements graph.Owner.
func (d *delayed) Unused() {
	if d.ref != nil && !d.ref.IsShared() {
		d.end()
	}
}

func (d *delayed) end() {
	if ref := d.ref; ref != nil {
		d.ref = nil
		d.link.Leave(d)
		ref.Disown()
		d.to.Release()
	}
}
