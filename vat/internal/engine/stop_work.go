package engine

import (
	"iter"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/core/mailbox"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// Work is a call in progress, as a graceful stop sees it. Inside the engine, a call has five forms: an Incoming, a Message, a
// series, a poolJob and a parcel. Work hides which one it is.
//
// The fields are a snapshot. The methods read the current state, and all but those of the Handle must run in a turn if the Work
// was found in one.
type Work struct {
	Kind  WorkKind
	Class stop.Class

	From    *session.Session  // the session that delivered it to a mailbox; nil for a local call
	Results *session.Response // nil in a mailbox, and until a sent message has reached the loop
	Page    capability.Page   // the web page that made the call; set only by PageCalls

	Handle // set for running callbacks, the calls of pages, and Outgoing.Maker

	others int     // the messages of a series besides the first
	parcel *parcel // see Sent
	at     place   // see WorkOf
}

// A WorkKind says who waits for a piece of Work.
type WorkKind uint8

const (
	KindCall       WorkKind = iota // a call with results
	KindMessage                    // one-way messages; once they have arrived, stream items count as such, too
	KindStreamItem                 // stream items at their sender
	KindFunction                   // a queued timer, monitor or Do function, or a running Do function of the class stop.Work
	KindCallback                   // a running timer, monitor, reminder or other Do function
	KindCanceled                   // a running callback whose context has ended
)

// A Handle names and cancels Work.
type Handle interface {
	Title() string // names the method, and its object if that is local
	Cancel(cause *rpc.Exception)
}

// Count returns the number of messages in a series or a batch, and otherwise 1.
func (w Work) Count() int {
	if w.parcel != nil {
		return w.parcel.count()
	}
	if w.Results != nil {
		if c := w.Results.Place().Call; c != nil {
			if p, isBatch := c.Owner.(*peerBatch); isBatch {
				return int(p.left.Load())
			}
		}
	}
	return 1 + w.others
}

// IsLongLived reports whether the method may outlast a stop: it runs until its caller gives up, or waits for this very stop.
func (w Work) IsLongLived() bool {
	if p := w.parcel; p != nil {
		return p.charge.HasEntered() && p.outlastsStop()
	}
	return w.at.at.IsLongLived() || w.Results.IsLongLived()
}

// IsSubscribed reports whether a long-lived method has subscriptions that a stop has to end first: see Engine.EndSubscriptions.
func (w Work) IsSubscribed() bool {
	m := w.at.at
	lasts := m.lifetimeNow()
	return lasts == subscribed || lasts == longLived && len(m.e.drain.backlogs.list(m)) > 0 || w.Results.IsSubscribed()
}

// IsFinite reports whether a long-lived method is delivering the rest of a closed topic, and so is going to end by itself.
func (w Work) IsFinite() bool { return w.at.at.isFinite() || w.Results.IsFinite() }

// IsQueued reports whether a result of WorkOf waits for its object's turn.
func (w Work) IsQueued() bool { return w.at.queuedAt() != nil }

// IsAtActor reports whether a result of WorkOf is queued or running at an actor.
func (w Work) IsAtActor() bool {
	b := w.at.queuedAt()
	if w.at.at != nil {
		b = w.at.at.binding
	}
	return b != nil && b.host() != nil
}

// PassedTo returns the peer to which this vat has passed a result of WorkOf, or nil.
func (w Work) PassedTo() *session.Session { return w.at.Peer }

// ArrivedAt returns the mailbox in this process that a result of Sent has reached, or nil.
func (w Work) ArrivedAt() *mailbox.Mailbox {
	if p := w.parcel; p != nil && p.charge.HasEntered() {
		if m := p.trace().at; m != nil {
			return &m.binding.box
		}
	}
	return nil
}

// Mailboxes lets the calls in the loop reach their mailboxes, and returns those of the vat's objects. s has its actors.
func (e *Engine) Mailboxes(s *host.Supervisor) (all []*mailbox.Mailbox) {
	e.Loop.RunAfter(func() {})
	for _, h := range s.Hosts() {
		if b, ok := h.Queue().(*binding); ok {
			all = append(all, &b.box)
		}
	}
	e.drain.plain.mu.Lock()
	defer e.drain.plain.mu.Unlock()
	for b := range e.drain.plain.all {
		if !b.isPage { // see session.Drainer
			all = append(all, &b.box)
		}
	}
	return all
}

// Queued yields the queued and running work in box, except for the class stop.Background. The loop's body runs under the
// mailbox's lock.
func (e *Engine) Queued(box *mailbox.Mailbox) iter.Seq[Work] {
	return func(yield func(Work) bool) {
		wantsMore := true
		box.Each(func(x *mailbox.Entry, count int, place mailbox.Place) {
			if class := classAt(x, place); wantsMore && class != stop.Background {
				w := Work{Class: class, From: sessionOf(x.Work), others: count - 1}
				w.Kind, w.Handle = kindAt(x, place)
				wantsMore = yield(w)
			}
		})
	}
}

// A Worker is the host.Owner of an actor that a stop may have to wait for.
type Worker interface{ IsWork() bool }

// IsWork reports whether h, which may be nil, was spawned with vat.AsWork.
func IsWork(h *host.Host) bool {
	if h == nil {
		return false
	}
	w, ok := h.Owner().(Worker)
	return ok && w.IsWork()
}

// LeadsToWork implements session.Drainer.
func (e *Engine) LeadsToWork(d graph.Destination) bool {
	b := bindingAt(session.Behind(d, nil))
	return b != nil && IsWork(b.host())
}

// WatchMailbox selects the mailbox for Stopper.Emptied. It replaces the previous one.
func (e *Engine) WatchMailbox(box *mailbox.Mailbox) { e.drain.watched.Store(box) }

// Sent returns the one-way messages and stream items that have gone through the loop, and haven't ended. It runs in a turn of a
// stopping vat. That sends no thin parcels, so none of these is reused.
func (e *Engine) Sent() (all []Work) {
	for _, work := range e.outgoing.Running() {
		p := parcelOf(work)
		w, method := Work{Kind: KindStreamItem, parcel: p}, rpc.Method{Interface: p.method.InterfaceID, Ordinal: p.method.MethodID}
		if p.mode == posted {
			w.Kind = KindMessage
		}
		if p.charge.HasEntered() {
			w.Results = p.sent().local.Results
			method = p.call.local.Method
		}
		w.Class = session.ClassOf(method, p.caller)
		all = append(all, w)
	}
	return all
}

// WorkOf finds the peer's call that r answers, in a turn. It sets only the field Results: the session knows the rest.
func WorkOf(r *session.Response) Work { return Work{Results: r, at: placeOf(r)} }

// BehindTailCalls returns the tail call that the method of a result of WorkOf waits for, as it does with a timeout.
// It returns w if there is none, or w is long-lived.
func (w Work) BehindTailCalls() Work {
	for i := 0; i < session.MaxRelays && w.at.Call != nil && !w.IsLongLived(); i++ {
		next := w.at.Call.Results.Delegated()
		if next == nil {
			break
		}
		w = WorkOf(next)
	}
	return w
}

// PageCalls returns the open calls that web pages have made through this vat, in a turn. It sets only Results, Page and Handle.
func (e *Engine) PageCalls() (all []Work) {
	for _, w := range e.Waiters() {
		c, isCall := w.(SentCall)
		if !isCall || c.isOver() || c.local.Caller == nil || c.local.Caller.Originator != unknownCaller {
			continue
		}
		if page, isOfPage := c.ctx.Value(capability.PageKey{}).(capability.Page); isOfPage {
			all = append(all, Work{Results: c.local.Results, Page: page, Handle: callHandle{c.Call}})
		}
	}
	return all
}

// A methodHandle is the Handle of a running method or callback. It stays valid after that has returned.
type methodHandle struct{ m *Incoming }

func (h methodHandle) Title() string {
	return new(h.m.method()).String() + " of " + h.m.binding.Name()
}

func (h methodHandle) Cancel(cause *rpc.Exception) { h.m.interrupt(fault.ErrorOf(cause)) }

// A callHandle is the Handle of a sent call. It may be used only in the turn that found it.
type callHandle struct{ c *Call }

func (h callHandle) Title() string { return h.c.method.String() }

func (h callHandle) Cancel(cause *rpc.Exception) {
	if c := (SentCall{h.c}); !c.isOver() { // It may have been pipelined on a call that was just canceled.
		c.e.After(c.e.Unwatch(c))
		c.giveUp(cause)
	}
}

// class returns the class of a method or callback, which may be nil.
func (m *Incoming) class() stop.Class {
	if m == nil || m.lifetimeNow() == excused {
		return stop.Background
	}
	class := session.ClassOf(m.call.Method, m.call.Caller)
	switch {
	case isDelivery(m.call):
		return stop.Callback
	case !m.isCallback():
	case m.wentOn.Load(): // It has become a goroutine, which may last as long as its actor.
		return stop.Background
	case class == stop.Work && !m.direct().isDo:
		return stop.Callback
	}
	return class
}

// isCallback reports whether m, which may be nil, is a timer, a monitor or a Do function.
func (m *Incoming) isCallback() bool {
	return m != nil && m.direct() != nil && m.direct().callback != nil
}

// classAt returns the class of an entry. It runs under the mailbox's lock.
func classAt(x *mailbox.Entry, place mailbox.Place) stop.Class {
	if s := seriesOf(x.Work); s != nil {
		m := messageOf(x.Work)
		isRunning := m != nil
		isExcused := isRunning && m.state.Load() == tied && m.Params().lifetimeNow() == excused
		isCanceled := isRunning && m.state.Load() == tied && m.Params().Err() != nil
		if isExcused || !isCanceled && s.batch != nil && s.caller.Stream != 0 && s.batch.e.mayAbort(s.batch.From, s.caller) {
			return stop.Background
		}
		return session.ClassOf(rpc.Method{}, s.caller)
	}
	m := callOf(x.Work) // nil for a chore
	class := m.class()
	if class == stop.Background || !m.e.mayAbort(m.call.From, m.call.Caller) {
		return class
	}
	if place != mailbox.Queued && (m.Err() != nil || m.IsLongLived()) { // It has been told to return, and its session may have forgotten it.
		return class
	}
	return stop.Background
}

// mayAbort reports whether a call may be a callback of a call that the stop aborts. Its session knows, and counts it if it isn't.
func (e *Engine) mayAbort(from *session.Session, c *rpc.CallContext) bool {
	return from != nil && e.IsDraining() && e.Core.Drain.AbortsOwnCalls && (c == nil || !c.IsStreaming || c.Stream != 0)
}

// kindAt returns the kind of an entry that is no chore, and the handle of a running callback. It runs under the mailbox's lock.
func kindAt(x *mailbox.Entry, place mailbox.Place) (WorkKind, Handle) {
	if place != mailbox.Queued && seriesOf(x.Work) == nil {
		m := callOf(x.Work)
		if m != nil && (m.isCallback() && m.class() != stop.Work || session.ClassOf(m.call.Method, nil) == stop.Callback) {
			if m.Err() != nil {
				return KindCanceled, methodHandle{m}
			}
			return KindCallback, methodHandle{m}
		}
	}
	switch {
	case x.Kind == mailbox.Callback:
		return KindFunction, nil
	case x.Kind.IsCall():
		return KindCall, nil
	}
	return KindMessage, nil
}

// outlastsStop reports whether the method of p is long-lived at a peer, or is waiting for this stop. It runs in a turn.
func (p *parcel) outlastsStop() bool {
	c := p.sent()
	if d := c.direct(); d != nil && d.lifetimeNow() == excused {
		return true
	}
	return c.local.Results.IsLongLived() || c.e.IsExcused(c.local.Results)
}

func (p *parcel) count() int {
	o := p.to.outbox.Load()
	o.mu.Lock()
	defer o.mu.Unlock()
	return p.charge.Amount.Count
}

// DescribeCall implements peers.Config.DescribeCall.
func DescribeCall(r *session.Response) (count int, method func() capnp.Method) {
	if c, isOwn := r.Owner.(SentCall); isOwn {
		if c.parcel != nil { // The stop counts its messages: see Sent.
			return 0, nil
		}
		named := *c.method
		return 1, func() capnp.Method { return named }
	}
	call := r.Place().Call
	if call == nil {
		return 1, nil
	}
	if p, isBatch := call.Owner.(*peerBatch); isBatch && p.isSingle() {
		return 1, func() capnp.Method { return p.series.binding.withNames(p.e, idsOf(call)) }
	} else if isBatch {
		return int(p.left.Load()), nil
	}
	if m := placeOf(r).at; m != nil {
		return 1, m.method
	}
	return 1, nil
}
