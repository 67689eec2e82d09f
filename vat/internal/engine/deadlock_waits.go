package engine

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vatwork/vatwork/internal/base/goroutine"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/deadlock"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file reads the records of method_waits.go, and finds the call that holds up each wait.

// A trace leads from a wait to a call.
type trace struct {
	place
	what string // for people

	// contexts belong to the local calls on the way: the awaited one, the one on whose results it is pipelined, and so on.
	contexts []context.Context

	mayDissolve bool // The wait is part of no deadlock that failing the call would solve.
}

// A traceable is an awaited that can find its call. All of them can.
type traceable interface{ trace() trace }

var _ = []traceable{SentCall{}, (*promised)(nil), (*backlog)(nil), (*subscription)(nil), (*roomWait)(nil)}

// trace finds the call that w waits for, in a turn of w.on.vat().
func (w *wait) trace() trace { return w.on.(traceable).trace() }

// A place is where a call is. The zero value means that it is over, or waits for something unknown.
type place struct {
	session.Place
	at    *Incoming  // in this process
	batch *peerBatch // in this process, and queued
	full  *binding   // has no room for it yet

	subscription *subscription // whose messages are queued at full
}

// placeOf returns where the call of r is, in a turn. r may be nil.
func placeOf(r *session.Response) place {
	p := place{Place: r.Place()}
	if p.Call == nil {
		return p
	}
	switch owner := p.Call.Owner.(type) {
	case *Incoming:
		if owner.call == p.Call {
			p.at = owner
		}
	case *direct:
		p.at = &owner.Incoming
	case *peerBatch:
		at := owner.place()
		if owner.isSingle() {
			at.Place = p.Place
		}
		return at
	}
	return p
}

// place returns where the oldest message of p is that hasn't ended.
func (p *peerBatch) place() place {
	if p.left.Load() == 0 {
		return place{}
	}
	if all := p.running(); len(all) > 0 {
		return place{at: all[0].tie()}
	}
	return place{batch: p}
}

// queuedAt returns the object whose turn the call waits for, or nil.
func (p place) queuedAt() *binding {
	switch {
	case p.batch != nil:
		return p.batch.series.binding
	case p.at != nil && p.at.isQueued():
		return p.at.binding
	}
	return p.full
}

// isQueued reports whether m waits for its object's turn, or for a worker.
func (m *Incoming) isQueued() bool {
	s := m.stage.load()
	return s == waiting || s == mustBegin || m.binding.pool().unassigned() == m
}

// forProbe converts p for package deadlock.
func (p place) forProbe() (at deadlock.Place) {
	b := p.queuedAt()
	switch {
	case p.Peer != nil:
		return deadlock.Place{Remote: p.Place}
	case b == nil && p.at != nil:
		return deadlock.Place{Running: (*probedMethod)(p.at), HasTurn: p.at.binding.holder() == p.at}
	case b == nil:
		return at
	case p.batch != nil:
		at.Queued = (*probedBatch)(p.batch)
	case p.at != nil:
		at.Queued = (*probedMethod)(p.at)
	case p.subscription != nil:
		at.Queued = p.subscription
	}
	at.Object = (*probedObject)(b)
	if w := b.watch.latest.Load(); w != nil {
		at.Queue = (*probedQueue)(w)
	}
	return at
}

func (c SentCall) trace() trace {
	t := trace{what: c.method.String(), contexts: []context.Context{c.ctx}}
	if !c.isDirect && c.phase == kept { // Its context has ended, and the call goes on.
		t.contexts = nil
	}
	if d := c.direct(); d != nil {
		if d.state.Load() == pending {
			t.at = &d.Incoming
		} else if d.adopt() {
			t.place = placeOf(c.local.Results)
		}
		return t
	}
	t.place = placeOf(c.local.Results)
	if l := c.link(); l.Waits() && (!l.Passes() || t.place == place{}) { // It waits for stream items, at their host or here.
		items := backlog{c.e, func(p *parcel) bool { return l.WaitsFor(&p.item) }}
		if behind := items.trace(); behind.place != (place{}) {
			behind.contexts = append(t.contexts, behind.contexts...)
			return behind
		}
	}
	t.addOrigins(c.origin())
	return t
}

const maxOrigins = 16 // pipelined calls whose contexts deadlock detection compares for one wait; beyond: a cycle through it is only logged

// addOrigins adds the contexts of r's call and of the earlier ones that it is pipelined on. r may be nil.
func (t *trace) addOrigins(r *session.Response) {
	for n := 0; r != nil; n++ {
		c, isKnown := r.Owner.(SentCall)
		if !isKnown { // Only its references keep the call going.
			t.contexts = append(t.contexts, context.Background())
			return
		}
		if t.mayDissolve = t.mayDissolve || n == maxOrigins; t.mayDissolve {
			return
		}
		t.contexts, r = append(t.contexts, c.ctx), c.origin()
	}
}

// origin returns the response that is going to yield c's target, in a turn, or nil.
func (c SentCall) origin() *session.Response {
	switch {
	case c.isDirect || c.isOver():
		return nil
	case c.raw != nil && c.to.to != nil: // A new promise gets its destination later: see Ref.origin.
		to := c.raw.Target()
		defer to.Release()
		return originOf(to)
	}
	return c.to.origin()
}

// origin returns the response that is going to yield r, in a turn, or nil. A wait is recorded before its events are handled, so
// unlike the uses of r, this turn may precede the one that gives r its destination.
func (r *Ref) origin() *session.Response {
	if d := r.promisedBy.Load(); d != nil && r.to == nil {
		d.adopt()
	}
	if r.to == nil {
		return nil
	}
	return originOf(r.to)
}

func originOf(d graph.Destination) *session.Response {
	if promise, ok := session.Awaited(d).(*graph.Reference); ok {
		if r, _ := promise.Owner().(*session.Response); r.Place() != (session.Place{}) {
			return r
		}
	}
	return nil
}

func (p *promised) trace() trace {
	r := (*Ref)(p).origin()
	t := trace{what: "a reference", place: placeOf(r)}
	if r != nil {
		if c, ok := r.Owner.(SentCall); ok {
			t.what += " from " + c.method.String()
		}
	}
	t.addOrigins(r)
	return t
}

// trace follows the oldest item, because the others are behind it.
func (b *backlog) trace() (t trace) {
	for _, work := range b.e.outgoing.Running() {
		if p := parcelOf(work); p.charge.HasEntered() && p.mode == streamed && b.includes(p) {
			t = p.trace()
			break
		}
	}
	t.what = "the stream of " + cmp.Or(t.what, "earlier messages")
	return t
}

// AwaitStreams receives from wake, for a method that can't return before the streaming calls of o have ended.
func AwaitStreams(ctx context.Context, o callctx.StreamObserver, wake <-chan struct{}) {
	timer := time.NewTimer(busyPollInterval / 2) // Most waits are too short to be worth a record.
	defer timer.Stop()
	select {
	case <-wake:
	case <-timer.C:
		waitFor(ctx, &backlog{vatOf(ctx), func(p *parcel) bool { return p.call != nil && p.call.options.Streams == o }}, func() { <-wake })
	}
}

// trace finds the call of p, in a turn.
func (p *parcel) trace() trace { return p.sent().trace() }

// isWaiting reports whether m has a wait.
func (m *Incoming) isWaiting() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.waits != nil
}

// currentWaits returns the waits of m, oldest first.
func (m *Incoming) currentWaits() []*wait {
	return slices.DeleteFunc(m.records(), func(w *wait) bool { return w.isOfActor && !w.isBlocking() })
}

func (m *Incoming) records() (all []*wait) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for w := m.waits; w != nil; w = w.next {
		w.isFollowed = true
		all = append(all, w)
	}
	slices.Reverse(all)
	return all
}

// isActive reports whether w goes on.
func (w *wait) isActive() bool {
	if w.ctx.Err() != nil {
		return false
	}
	w.method.mu.Lock()
	defer w.method.mu.Unlock()
	return !w.isOver
}

// isBlocking reports whether the method can't proceed during w.
func (w *wait) isBlocking() bool {
	if c, isCall := w.on.(SentCall); isCall && c.raw != nil {
		return false
	}
	return w.method.isBlockedBy(w.ctx, w.goroutine)
}

// isBlockedBy reports whether the method of m is blocked while g waits with ctx: g runs the method, or a task that the
// method waits for.
func (m *Incoming) isBlockedBy(ctx context.Context, g goroutine.Handle) bool {
	t, _ := ctx.Value(taskKey{}).(*task)
	if t == nil {
		return m.runsOn(g)
	}
	return g == t.goroutine && slices.ContainsFunc(t.waiters(), func(g goroutine.Handle) bool { return m.isBlockedBy(t.Context, g) })
}
