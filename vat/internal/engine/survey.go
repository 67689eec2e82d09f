package engine

import (
	"fmt"
	"slices"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A graceful stop looks at all mailboxes and sessions again and again. So calls pay nothing for it at other times.

// A Count counts the calls and messages of each stop.Class.
type Count [stop.Background + 1]int

// Awaited returns the number of those that a stop waits for.
func (n Count) Awaited() int { return n[stop.Work] + n[stop.Incidental] + n[stop.Callback] }

// A Survey is the state of a stopping vat at one moment.
type Survey struct {
	session.Workload
	HasWork   bool        // of the class stop.Work
	IsIdle    bool        // Nothing is in progress in this vat, except for callbacks that have been canceled.
	IsSettled bool        // Nor is anything in the peers that are stopping, too.
	Callbacks []*Incoming // timers, monitors and reminders that are running, and haven't been canceled
	Progress  uint64      // changes when work makes a call
	Lost      int         // one-way messages that the stop was waiting for when their sessions ended

	AwaitsOnlyPages bool // All work has ended, except for the calls that EndPageSubscriptions would end.
}

// Held describes the calls that are outside of mailboxes.
type Held struct {
	Count                               // of those that neither sessions nor parcels count
	Hostless map[*session.Response]bool // those that wait for a name or kind that no node offers
}

// Survey finds out what is left, and updates Drain.HasWork and Drain.HasAccepted. It calls others in a turn.
//
// Stopping peers don't stay for hostless calls: they can't serve them, but their next run may.
func (e *Engine) Survey(s *actors.Supervisor, others func() Held) (now Survey) {
	d := &e.Core.Drain
	admitted, admittedWork, isFinishing := d.Admitted.Load(), d.AdmittedWork.Load(), e.isFinishing()
	admittedCallbacks, hasShutdowns := d.AdmittedCallbacks.Load(), e.AwaitedShutdowns() > 0
	var n Count
	if isFinishing {
		for _, box := range e.mailboxes(s) {
			box.Each(func(x *mailbox.Entry, count int, place mailbox.Place) {
				class, m := classAt(x), callbackAt(x, place)
				if class == stop.Background || m != nil && m.Err() != nil {
					return
				}
				n[class] += count
				e.drain.watched.Store(box)
				if m != nil {
					now.Callbacks = append(now.Callbacks, m)
				}
			})
		}
	}
	e.Loop.RunAfter(func() {
		held := others()
		var subscribed pageSubscriptions
		if isFinishing && held.Count[stop.Work] > 0 {
			subscribed = e.pageSubscriptions()
		}
		pages := subscribed.pages
		n[stop.Work], n[stop.Incidental] = n[stop.Work]-pages, n[stop.Incidental]+pages // for their holds
		for class, count := range held.Count {
			n[class] += count
		}
		hasShutdowns = hasShutdowns || e.AwaitedShutdowns() > 0
		isActive := n.Awaited() > 0 || hasShutdowns || !isFinishing || d.Admitted.Load() != admitted
		for _, p := range e.unacknowledged() {
			n[session.ClassOf(p.call.local.Method, p.call.local.Caller)]++
			isActive = isActive || !p.charge.HasEntered() || !held.Hostless[p.sent().local.Results]
		}
		now.Workload, now.Progress, now.Lost = e.Core.Workload(), d.AdmittedWork.Load(), e.drain.lost
		now.HasWork = !isFinishing || n[stop.Work] > 0 || now.HasAccepted || now.Progress != admittedWork
		d.HasAccepted.Store(now.HasWork)
		hasWork := now.HasWork || n[stop.Callback] > 0 || d.AdmittedCallbacks.Load() != admittedCallbacks
		d.HasWork.Store(hasWork || pages > 0)
		now.AwaitsOnlyPages = pages > 0 && !hasWork && !hasShutdowns
		now.IsIdle = !now.HasWork && n.Awaited() == 0 && !hasShutdowns && !now.HasCalls && d.Admitted.Load() == admitted
		isOnlyHostless := len(held.Hostless) > 0 && !isActive && !e.Core.HasCallsBesides(held.Hostless)
		e.drain.peers.isIdle = now.IsIdle || isOnlyHostless
		now.IsSettled = e.exchangeStatus(now.IsIdle, now.AwaitsPeers || subscribed.hasAny) // for Response.IsFinite
	})
	return now
}

// CancelCallbacks cancels the contexts of the running callbacks.
func (now Survey) CancelCallbacks() {
	for _, m := range now.Callbacks {
		m.interrupt(fault.ErrorOf(errStopping.AfterRun())) // Its calls fail with this cause, and may have begun.
	}
}

// DescribeCallbacks describes the running callbacks for an error, or returns "" if there are none.
func (now Survey) DescribeCallbacks() string {
	if len(now.Callbacks) == 0 {
		return ""
	}
	return fmt.Sprintf("%d callbacks were still running, such as %s (if it is endless, let it call vat.GoUntilShutdown, so that it "+
		"ends with the stop)", len(now.Callbacks), now.Callbacks[0].Title())
}

// Title names the method of m and its object.
func (m *Incoming) Title() string { return new(m.method()).String() + " of " + m.binding.Name() }

// Emptied returns a channel that gets a value when it is worth repeating the latest Survey early.
func (e *Engine) Emptied() <-chan struct{} { return e.drain.emptied }

// noteEmptied is called when the queue of b has run out.
func (d *drain) noteEmptied(b *binding) {
	if d.watched.Load() == &b.box {
		d.surveySoon()
	}
}

func (d *drain) surveySoon() {
	select {
	case d.emptied <- struct{}{}:
	default:
	}
}

// mailboxes lets the calls in the loop reach their mailboxes, and returns those of the vat's objects.
func (e *Engine) mailboxes(s *actors.Supervisor) (all []*mailbox.Mailbox) {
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

// unacknowledged returns the parcels that a stop waits for, in a turn.
func (e *Engine) unacknowledged() (all []*parcel) {
	for _, work := range e.outgoing.Running() {
		if p := work.(*parcel); !p.charge.HasEntered() || !p.outlastsStop() {
			all = append(all, p)
		}
	}
	return all
}

// outlastsStop reports whether the method of p is long-lived at a peer, or is waiting for this stop. It runs in a turn.
func (p *parcel) outlastsStop() bool {
	c := p.sent()
	if d := c.direct(); d != nil && d.lifetimeNow() == excused {
		return true
	}
	return c.local.Results.IsLongLived() || c.e.IsExcused(c.local.Results)
}

// classAt returns the class of an entry. It runs under the mailbox's lock.
func classAt(x *mailbox.Entry) stop.Class {
	if s := seriesOf(x.Work); s != nil {
		m, isRunning := x.Work.(*Message)
		isExcused := isRunning && m.state.Load() == tied && m.Params().lifetimeNow() == excused
		if isExcused || s.batch != nil && s.caller.Stream != 0 && s.batch.e.mayAbort(s.batch.call) {
			return stop.Background
		}
		return session.ClassOf(rpc.Method{}, s.caller)
	}
	m := callOf(x.Work) // nil for a chore
	if class := m.class(); class != stop.Background && !m.e.mayAbort(m.call) {
		return class
	}
	return stop.Background
}

// callbackAt returns the running timer, monitor, reminder or later Do function of an entry, or nil. It runs under the
// mailbox's lock.
func callbackAt(x *mailbox.Entry, place mailbox.Place) *Incoming {
	if place == mailbox.Queued || seriesOf(x.Work) != nil {
		return nil
	}
	m := callOf(x.Work)
	if m != nil && (m.isCallback() && m.class() != stop.Work || session.ClassOf(m.call.Method, nil) == stop.Callback) {
		return m
	}
	return nil
}

// mayAbort reports whether c may be a callback of a call that the stop aborts. Its session knows, and counts it if it isn't.
func (e *Engine) mayAbort(c *session.Call) bool {
	return c.From != nil && e.IsDraining() && e.Core.Drain.AbortsOwnCalls && (!isStreaming(c) || c.Caller.Stream != 0)
}

func seriesOf(work any) *series {
	if m, isMessage := work.(*Message); isMessage {
		return m.use.series
	}
	s, _ := work.(*series)
	return s
}

// Leftover describes the work in mailboxes that a stop cuts off: everything that Survey waits for, except for running
// callbacks. It leaves out the calls of peers whose sessions have calls in flight, because those are counted, too.
// admitted is an earlier value of Drain.Admitted, which reveals a chain of messages that is between two mailboxes.
func (e *Engine) Leftover(s *actors.Supervisor, admitted uint64) (texts []string) {
	boxes := e.mailboxes(s)
	var calls, messages, callbacks, sent int
	isCounted := map[*session.Session]bool{}
	e.Loop.Run(func() { // Open parcels close before this turn.
		for _, peer := range e.Core.Sessions() {
			isCounted[peer] = peer.HasCalls()
		}
		for _, p := range e.unacknowledged() {
			if !p.hasArrived(boxes) {
				sent += p.count()
			}
		}
	})
	for _, box := range boxes {
		box.Each(func(x *mailbox.Entry, count int, place mailbox.Place) {
			switch {
			case classAt(x) == stop.Background || callbackAt(x, place) != nil || isCounted[sessionOf(x.Work)]:
			case x.Kind == mailbox.Callback:
				callbacks += count
			case x.Kind.IsCall():
				calls += count
			default:
				messages += count
			}
		})
	}
	if calls+messages+sent > 0 {
		texts = append(texts, fmt.Sprintf(
			"%d calls and %d one-way messages were left in mailboxes, and %d sent messages were not acknowledged", calls, messages, sent))
	}
	m := e.drain.lastLink.Load()
	if m != nil && (messages > 0 || e.Core.Drain.Admitted.Load() != admitted) {
		texts = append(texts, m.Title()+" was sending further messages (if that chain is endless, send them with the actor's "+
			"context, self.Context() or vat.ActorOf(ctx).Context(), so that it ends with the stop)")
	}
	if callbacks > 0 {
		texts = append(texts, fmt.Sprintf("%d runs of timers, monitors or Do had not finished", callbacks))
	}
	return texts
}

// sessionOf returns the session that the work of an entry has come by, or nil.
func sessionOf(work any) *session.Session {
	if s := seriesOf(work); s != nil {
		if s.batch == nil {
			return nil
		}
		return s.batch.call.From
	}
	return callOf(work).call.From
}

// hasArrived reports whether p is in one of boxes, in a turn.
func (p *parcel) hasArrived(boxes []*mailbox.Mailbox) bool {
	if !p.charge.HasEntered() { // It hasn't reached the loop yet.
		return false
	}
	m := p.trace().at
	return m != nil && slices.Contains(boxes, &m.binding.box)
}

// DescribeCall implements peers.Config.DescribeCall.
func DescribeCall(r *session.Response) (count int, method func() capnp.Method) {
	if c, isOwn := r.Owner.(SentCall); isOwn {
		if c.carriedParcel() != nil { // Leftover counts its messages.
			return 0, nil
		}
		named := *c.method
		return 1, func() capnp.Method { return named }
	}
	call := r.Place().Call
	if call == nil {
		return 1, nil
	}
	if p, isBatch := call.Owner.(*peerBatch); isBatch {
		return int(p.left.Load()), nil
	}
	if m := placeOf(r).at; m != nil {
		return 1, m.method
	}
	return 1, nil
}

func (p *parcel) count() int {
	o := p.call.to.outbox.Load()
	o.mu.Lock()
	defer o.mu.Unlock()
	return p.charge.Amount.Count
}
