package engine

//lint:file-ignore SA1019 These names are deprecated only for other modules.

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/internal/syncutil/pool"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A graceful stop looks at all mailboxes and sessions again and again. So calls pay nothing for it at other times.

// A Count counts work in progress.
type Count struct {
	All      int
	Accepted int // not incidental
}

// Add counts n calls or messages with the context c.
func (x *Count) Add(c *rpc.CallContext, n int) {
	x.All += n
	if !c.IsIncidental() {
		x.Accepted += n
	}
}

// A Survey is the state of a stopping vat at one moment.
type Survey struct {
	session.Workload
	IsIdle    bool   // No work is in progress in this vat.
	IsSettled bool   // Nor is any in the peers that are stopping, too.
	Progress  uint64 // changes when accepted work makes a call
	Lost      int    // one-way messages that the stop was waiting for when their sessions ended
}

// Survey finds out what work is left, and stops admitting incidental work if none of it is accepted. others counts the work
// outside of mailboxes and sessions, in a turn.
func (e *Engine) Survey(s *actors.Supervisor, others func() Count) (now Survey) {
	d := &e.drain
	admitted, accepted := d.admitted.Load(), d.accepted.Load()
	isFinishing := d.phase.Load() == finishing
	var n, callbacks Count
	if isFinishing {
		for _, box := range e.mailboxes(s) {
			box.Each(func(x *mailbox.Entry, count int, place mailbox.Place) {
				switch caller, role := roleOf(x, place); role {
				case isWork:
					n.Add(caller, count)
					d.watched.Store(box)
				case isCallback:
					callbacks.Add(caller, count)
				}
			})
		}
	}
	e.Loop.RunAfter(func() {
		for _, p := range e.unacknowledged() {
			n.Add(p.call.local.Caller, 1)
		}
		rest := others()
		now.Workload, now.Progress, now.Lost = e.Core.Workload(), d.accepted.Load(), d.lost
		hasAccepted := n.Accepted+rest.Accepted > 0 || now.HasAccepted || now.Progress != accepted
		hasAccepted = hasAccepted || now.AbortsCalls && callbacks.Accepted > 0 // A client's timer may be waiting for them.
		hasAny := n.All+rest.All > 0 || now.HasCalls || d.admitted.Load() != admitted
		hasAccepted = d.acceptedWork.isRecent(hasAccepted, now.Progress, d.CallbackTime) && callbacks.Accepted > 0 || hasAccepted
		d.awaitsCallbacks = d.anyWork.isRecent(hasAny, d.admitted.Load(), d.CallbackTime) && callbacks.All > 0
		hasAny = hasAny || d.awaitsCallbacks
		d.hasAccepted.Store(!isFinishing || hasAccepted)
		now.IsIdle = isFinishing && !hasAny && !hasAccepted
		now.IsSettled = e.exchangeStatus(now.IsIdle, now.AwaitsPeers)
	})
	return now
}

// An activity records when surveys last saw work of some kind.
type activity struct {
	at    time.Time
	count uint64 // of admissions
}

// isRecent records the result of a survey, and reports whether there was work within the given time.
func (a *activity) isRecent(hasWork bool, count uint64, within time.Duration) bool {
	if hasWork || count != a.count {
		a.at, a.count = time.Now(), count
	}
	return time.Since(a.at) < within
}

// Emptied returns a channel that gets a value when it is worth repeating the latest Survey early.
func (e *Engine) Emptied() <-chan struct{} { return e.drain.emptied }

// noteEmptied is called when the queue of b has run out.
func (b *binding) noteEmptied() {
	if d := &b.e.drain; d.watched.Load() == &b.box {
		select {
		case d.emptied <- struct{}{}:
		default:
		}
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
	e.plain.mu.Lock()
	defer e.plain.mu.Unlock()
	for b := range e.plain.all {
		all = append(all, &b.box)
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
	c := cmp.Or(p.sentAs.Load(), p.call)
	if d := c.direct(); d != nil && d.lifetimeNow() == excused {
		return true
	}
	return c.local.Results.IsLongLived() || placeOf(c.local.Results).at.lifetimeNow() == excused
}

// A role says what a mailbox entry is to a stop.
type role uint8

const (
	noWork     role = iota
	isWork          // The stop waits for it, or counts it as cut off.
	isCallback      // see DrainConfig.CallbackTime
)

// roleOf returns the role of an entry, and the context of its call. It runs under the mailbox's lock.
func roleOf(x *mailbox.Entry, place mailbox.Place) (*rpc.CallContext, role) {
	if s := seriesOf(x.Work); s != nil {
		if s.batch != nil && s.caller.Stream != 0 && s.batch.e.mayAbort(s.batch.call) {
			return nil, noWork
		}
		if m, isRunning := x.Work.(*Message); isRunning && m.state.Load() == tied {
			return s.caller, m.Params().role()
		}
		return s.caller, isWork
	}
	m := callOf(x.Work)
	switch {
	case m == nil: // a chore
		return nil, noWork
	case m.e.mayAbort(m.call):
		return nil, noWork
	case x.Kind == mailbox.Callback && place == mailbox.Queued:
		return m.call.Caller, isWork
	}
	return m.call.Caller, m.role()
}

// mayAbort reports whether c may be a callback of a call that the stop aborts. Its session knows, and counts it if it isn't.
func (e *Engine) mayAbort(c *session.Call) bool {
	return c.From != nil && e.IsDraining() && e.drain.AbortsOwnCalls && (!isStreaming(c) || c.Caller.Stream != 0)
}

func seriesOf(work any) *series {
	if m, isMessage := work.(*Message); isMessage {
		return m.use.series
	}
	s, _ := work.(*series)
	return s
}

// role returns the role of m, whose vat is stopping.
func (m *Incoming) role() role {
	if m.binding == nil || m.lifetimeNow() == excused {
		return noWork
	}
	d, e := m.direct(), m.e
	switch {
	case d != nil && d.callback != nil && m.wentOn.Load(): // Like a goroutine, it may last as long as its actor.
		return noWork
	case d != nil && d.callback != nil:
		return isCallback
	case !e.IsDraining(): // The object serves several vats.
		return isWork
	case e.drain.IsBackground(m.call.Method):
		return noWork
	case e.drain.IsReminder(m.call.Method):
		return isCallback
	}
	return isWork
}

// A lifetime says how long a method runs, as far as a graceful stop is concerned.
type lifetime = uint32

const (
	ordinary  lifetime = iota
	longLived          // until its caller gives up or the vat stops: see UntilShutdown
	excused            // until the stop has ended: see ExcuseCaller
)

// lifetimeNow returns the lifetime of m, which may be nil.
func (m *Incoming) lifetimeNow() lifetime {
	if m == nil {
		return ordinary
	}
	return m.lifetime.Load()
}

// IsLongLived reports whether the method of m may run for as long as its vat does.
func (m *Incoming) IsLongLived() bool { return m.lifetimeNow() != ordinary }

// ExcuseCaller implements stop.Sequence.ExcuseCaller. The excused method gives up its turn, and so do the local methods that
// have called it.
func (e *Engine) ExcuseCaller(s *actors.Supervisor) {
	m := runningOn.Of(pool.CurrentGoroutine())
	if m != nil && (m.e == e || slices.Contains(e.mailboxes(s), &m.binding.box)) {
		callOf(m.entry.Work).Excuse() // That ties a Message.
	}
}

// Excuse keeps a stop from waiting for m, which may be nil, and for the local methods that wait for m.
func (m *Incoming) Excuse() {
	for m != nil && m.binding != nil && m.lifetime.Swap(excused) != excused {
		m.GoOn()
		d := m.direct()
		if d == nil || d.caller == nil || d.caller.mode != blocking {
			return
		}
		m = IncomingOf(d.caller.ctx)
	}
}

// AwaitsStop reports whether a method of the actor is excused, so that the actor can't wait for it when it stops.
func (b *binding) AwaitsStop() bool {
	return b.e.IsDraining() && slices.ContainsFunc(b.running(), func(m *Incoming) bool { return m.lifetimeNow() == excused })
}

// Leftover describes the work in mailboxes that a stop cuts off: everything that Survey waits for. It leaves out the calls
// of peers whose sessions have calls in flight, because those are counted, too.
func (e *Engine) Leftover(s *actors.Supervisor) (texts []string) {
	boxes := e.mailboxes(s)
	var calls, messages, callbacks, sent int
	var awaitsCallbacks bool
	isCounted := map[*session.Session]bool{}
	e.Loop.Run(func() { // Open parcels close before this turn.
		awaitsCallbacks = e.drain.awaitsCallbacks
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
			switch _, role := roleOf(x, place); {
			case role == noWork || role == isCallback && !awaitsCallbacks || isCounted[sessionOf(x.Work)]:
			case role == isCallback || x.Kind == mailbox.Callback:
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
	if callbacks > 0 {
		texts = append(texts, fmt.Sprintf("%d runs of timers, monitors, reminders or Do had not finished", callbacks))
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
	if c, isOwn := r.Owner.(*Call); isOwn {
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
