package mailbox

import (
	"context"
	"iter"
)

const drainRounds = 8 // hops between objects that a graceful shutdown follows one-way messages for; beyond: later ones may become dead letters

// Drain waits until the present entries of some mailboxes are done, and then for those that they have added, for a few
// hops. boxes is called for each hop. Drain reports false if ctx ends first.
func Drain(ctx context.Context, boxes func() []*Mailbox) bool {
	var before uint32
	for round := range drainRounds {
		var marks []<-chan struct{}
		var progress uint32
		for _, m := range boxes() {
			if mark := m.mark(); mark != nil {
				marks = append(marks, mark)
			}
			progress += m.messages.Progress()
		}
		if len(marks) == 0 && round > 0 && progress == before { // A single pass could miss a message between two mailboxes.
			break
		}
		before = progress
		for _, mark := range marks {
			select {
			case <-mark:
			case <-ctx.Done():
				return false
			}
		}
	}
	return true
}

// waiters wait for a mailbox to drain.
type waiters struct {
	marked    int
	drained   chan struct{} // closed when marked is 0
	whenEmpty func()
}

func (m *Mailbox) waitersLocked() *waiters {
	if m.waiters == nil {
		m.waiters = new(waiters)
	}
	return m.waiters
}

// entriesLocked yields the detached entries, oldest first, then the current one, and then the queued ones.
func (m *Mailbox) entriesLocked() iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		for _, x := range []*Entry{m.detached.head, m.current, m.queue.head} {
			for ; x != nil; x = x.next {
				if !yield(x) {
					return
				}
			}
		}
	}
}

// mark returns a channel that is closed when the present calls and messages are done, and the queued callbacks have begun.
// It returns nil if there are none. Later entries don't count, so steady traffic can't hold up a graceful stop.
func (m *Mailbox) mark() <-chan struct{} {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	for x := range m.entriesLocked() {
		if x.isMarked || x.isIgnored || x.Kind == Chore || x.Kind == Callback && x.place != queued {
			continue
		}
		w := m.waitersLocked()
		if x.isMarked, w.marked = true, w.marked+1; w.marked == 1 {
			w.drained = make(chan struct{})
		}
	}
	if m.waiters == nil || m.waiters.marked == 0 {
		return nil
	}
	return m.waiters.drained
}

func (m *Mailbox) unmarkLocked(x *Entry) {
	w := m.waiters
	if x.isMarked, w.marked = false, w.marked-1; w.marked == 0 {
		close(w.drained)
	}
}

// Ignore keeps later calls of Drain from waiting for x.
func (m *Mailbox) Ignore(x *Entry) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	x.isIgnored = true
}

// WhenEmpty arranges a call of f for when no call, message or callback is left. If none is left now, it only reports false.
func (m *Mailbox) WhenEmpty(f func()) bool {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	if m.lenLocked() == 0 {
		return false
	}
	m.waitersLocked().whenEmpty = f
	return true
}

// Track adds a message that runs elsewhere, so that Drain covers it until Done.
func (m *Mailbox) Track(x *Entry) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	x.Kind, x.place = Credited, detached
	m.credited++
	m.detached.insert(x, m.detached.tail, nil)
}
