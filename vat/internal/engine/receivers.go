package engine

import (
	"maps"
	"slices"
	"sync"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// receivers lists the plain objects that have got a one-way message from local code, until they are released. A graceful
// shutdown drains their mailboxes, and nothing else knows them: they have no supervisor, and no session waits for them.
type receivers struct {
	mu  sync.Mutex
	all map[*binding]struct{}
}

// isLocalOneWay reports whether c is a one-way message of this vat's own code.
func isLocalOneWay(c *session.Call) bool {
	return c.From == nil && isStreaming(c) && c.Caller.Stream == 0
}

// listReceiver is called before b gets a local one-way message. The caller must keep the object in use.
func (b *binding) listReceiver() {
	if _, isPlain := b.runner.(*Server); !isPlain || b == &b.first && b.isReceiver.Load() {
		return
	}
	r := &b.e.receivers
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		r.all = map[*binding]struct{}{}
	}
	r.all[b] = struct{}{}
	if b == &b.first {
		b.isReceiver.Store(true)
	}
}

// unlistReceiverLocked undoes listReceiver in all vats. The caller must hold o.mu.
func (o *object) unlistReceiverLocked() {
	if o.isReceiver.Swap(false) {
		o.first.e.receivers.remove(&o.first)
	}
	for _, b := range o.more {
		b.e.receivers.remove(b)
	}
}

func (r *receivers) remove(b *binding) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.all, b)
}

// BusyReceivers lets the messages in the loop reach their mailboxes, and returns those of plain objects that may still
// have some to run.
func (e *Engine) BusyReceivers() (busy []actors.Queue) {
	e.Loop.RunAfter(func() {})
	e.receivers.mu.Lock()
	all := slices.Collect(maps.Keys(e.receivers.all))
	e.receivers.mu.Unlock()
	for _, b := range all {
		b.queue.mu.Lock()
		if b.queue.isRunning || b.queue.detached != nil {
			busy = append(busy, b)
		}
		b.queue.mu.Unlock()
	}
	return busy
}

// AfterMessages is like Do, but f also waits for the local one-way messages that have called Go. It doesn't block the queue.
func (b *binding) AfterMessages(f func()) {
	b.Do(func() {
		running := b.queue.detachedMessages()
		go func() {
			for _, m := range running {
				<-m.Done()
			}
			f()
		}()
	})
}

func (q *queue) detachedMessages() (all []*Incoming) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for x := q.detached; x != nil; x = x.next {
		if m := x.work.(*Incoming); isLocalOneWay(m.call) {
			all = append(all, m)
		}
	}
	return all
}
