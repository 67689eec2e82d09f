package engine

//lint:file-ignore SA1019 These names are deprecated only for other modules.

import (
	"context"
	"fmt"
	"sync"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/mailbox"
)

// plainObjects lists the plain objects that local code has called, until they are released. A graceful stop drains their
// mailboxes, and nothing else knows them: they have no supervisor, and no session waits for them.
type plainObjects struct {
	mu  sync.Mutex
	all map[*binding]struct{}
}

// list is called before b gets an entry from local code. The caller must hold the object.
func (b *binding) list() {
	if b.isListed.Load() {
		return
	}
	r := &b.e.plain
	r.mu.Lock()
	defer r.mu.Unlock()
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
// ctx ends first, the error counts what is left.
func (e *Engine) Drain(ctx context.Context, s *actors.Supervisor) error {
	if m := IncomingOf(ctx); m != nil && m.binding != nil { // A method that stops its vat can't wait for itself.
		m.GoOn()
		m.binding.box.Ignore(&m.entry)
	}
	if mailbox.Drain(ctx, func() []*mailbox.Mailbox { return append(e.mailboxes(s), &e.outgoing) }) {
		return nil
	}
	calls, messages, sent := 0, 0, 0
	for _, box := range e.mailboxes(s) {
		n := box.Counts()
		calls, messages = calls+n.Calls, messages+n.Messages
	}
	e.Loop.Run(func() { // Open parcels close before this turn.
		for _, work := range e.outgoing.Running() {
			sent += work.(*parcel).count()
		}
	})
	if calls+messages+sent == 0 {
		return nil
	}
	return fmt.Errorf("%d calls and %d one-way messages were left in mailboxes, and %d sent messages were not acknowledged: %w",
		calls, messages, sent, context.Cause(ctx))
}

func (p *parcel) count() int {
	o := p.call.to.outbox.Load()
	o.mu.Lock()
	defer o.mu.Unlock()
	return p.cost.Count
}
