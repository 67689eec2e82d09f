package engine

//lint:file-ignore SA1019 These names are deprecated only for other modules.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// plainObjects lists the plain objects that local code has called, until they are released. A graceful stop drains their
// mailboxes, and nothing else knows them: they have no supervisor, and no session waits for them.
type plainObjects struct {
	mu       sync.Mutex
	all      map[*binding]struct{}
	isClosed bool
}

// list is called before b gets an entry from local code. The caller must hold the object.
func (b *binding) list() {
	if b.isListed.Load() {
		return
	}
	r := &b.e.plain
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isClosed {
		return
	}
	if r.all == nil {
		r.all = map[*binding]struct{}{}
	}
	r.all[b] = struct{}{}
	b.isListed.Store(true)
}

func (b *binding) unlist() {
	if r := &b.e.plain; b.isListed.Load() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.all, b)
	}
}

// Close closes the driver and clears the list of plain objects. A listed object may hold a Ref, which has a finalizer
// and points back to e. Go never frees such a cycle, so the vat would leak.
func (e *Engine) Close(last func()) {
	e.Driver.Close(last)
	e.plain.mu.Lock()
	defer e.plain.mu.Unlock()
	e.plain.all, e.plain.isClosed = nil, true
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

// Drain waits until the calls and messages in the vat's mailboxes have run, and the messages that it has sent have, too. If
// ctx ends first, or a chain of messages seems endless, the error counts what is left.
func (e *Engine) Drain(ctx context.Context, s *actors.Supervisor) error {
	if m := IncomingOf(ctx); m != nil && m.binding != nil { // A method that stops its vat can't wait for itself.
		m.GoOn()
		m.binding.box.Ignore(&m.entry)
	}
	local := func() []*mailbox.Mailbox { return e.mailboxes(s) }
	chained, cause := 0, error(nil)
	if mailbox.Drain(ctx, func() []*mailbox.Mailbox { return append(local(), &e.outgoing) }) {
		chained, cause = mailbox.FollowMessages(ctx, local) // Sent messages form no chain here, but the last hop may have sent some.
		if mailbox.Drain(ctx, func() []*mailbox.Mailbox { return []*mailbox.Mailbox{&e.outgoing} }) && cause == nil {
			return nil
		}
	}
	calls, messages, sent := e.countLeft(local())
	if cause == mailbox.ErrEndless {
		messages = cmp.Or(messages, chained) // The count misses a message that is between two mailboxes.
		cause = fmt.Errorf("%w: %w", cause, context.DeadlineExceeded)
	}
	if calls+messages+sent == 0 {
		return nil
	}
	return fmt.Errorf("%d calls and %d one-way messages were left in mailboxes, and %d sent messages were not acknowledged: %w",
		calls, messages, sent, cmp.Or(context.Cause(ctx), cause))
}

// countLeft counts the entries of boxes, and the sent messages that are in no mailbox of this vat. It leaves out the calls
// of sessions that the vat still waits for, because that wait has an error of its own.
func (e *Engine) countLeft(boxes []*mailbox.Mailbox) (calls, messages, sent int) {
	isAwaited := map[*session.Session]bool{}
	e.Loop.Run(func() { // Open parcels close before this turn.
		for _, s := range e.Core.Sessions() {
			isAwaited[s] = s.HasCalls()
		}
		for _, work := range e.outgoing.Running() {
			if p := work.(*parcel); !p.hasArrived(boxes) {
				sent += p.count()
			}
		}
	})
	for _, box := range boxes {
		c, m := box.Left(func(work any) bool { return isAwaited[sessionOf(work)] })
		calls, messages = calls+c, messages+m
	}
	return calls, messages, sent
}

// sessionOf returns the session that the work of an entry has come by, or nil.
func sessionOf(work any) *session.Session {
	var s *series
	switch x := work.(type) {
	case *Incoming:
		return x.call.From
	case *Message:
		s = x.loan.series
	case *series:
		s = x
	}
	if s == nil || s.batch == nil {
		return nil
	}
	return s.batch.call.From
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
		if c.parcel != nil { // Drain counts its messages.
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
