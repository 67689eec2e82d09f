package mailbox

import (
	"context"
	"errors"
	"iter"
	"time"
)

const (
	drainRounds  = 8                // hops between objects that a graceful shutdown follows calls and callbacks for; beyond: later calls may fail
	maxChainHops = 1 << 16          // further hops that it follows one-way messages for, in up to half of its remaining time; beyond: its error counts them
	maxChainTime = 30 * time.Second // that time, if the shutdown has no deadline; beyond: the same
)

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
		if !await(ctx, marks) {
			return false
		}
	}
	return true
}

func await(ctx context.Context, marks []<-chan struct{}) bool {
	for _, mark := range marks {
		select {
		case <-mark:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// ErrEndless is returned by FollowMessages when a chain of messages exceeds its hop or time limit.
var ErrEndless = errors.New("one-way messages kept coming")

// FollowMessages waits until the mailboxes have no message left. A chain of messages may be endless, so it gives up long
// before ctx ends. Then it returns ErrEndless, and the number of messages that it saw last.
func FollowMessages(ctx context.Context, boxes func() []*Mailbox) (left int, err error) {
	until := time.Now().Add(maxChainTime)
	if deadline, ok := ctx.Deadline(); ok {
		until = time.Now().Add(time.Until(deadline) / 2)
	}
	for hops := 0; ; hops++ {
		var marks []<-chan struct{}
		left, isQuiet := 0, true
		for _, m := range boxes() {
			n, hadMessage := m.lookForMessages()
			if left, isQuiet = left+n, isQuiet && n == 0 && !hadMessage; n == 0 {
				continue
			}
			if mark := m.mark(); mark != nil {
				marks = append(marks, mark)
			}
		}
		switch {
		case isQuiet:
			return 0, nil
		case ctx.Err() == nil && left > 0 && (hops >= maxChainHops || !time.Now().Before(until)):
			return left, ErrEndless
		case ctx.Err() != nil || !await(ctx, marks):
			return 0, context.Cause(ctx)
		}
	}
}

// lookForMessages returns the number of messages in m, and whether one has ended since the last call. That one may have
// sent another to a mailbox that the caller has already looked at.
func (m *Mailbox) lookForMessages() (n int, hadMessage bool) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	hadMessage, m.hadMessage = m.hadMessage, false
	_, n = m.leftLocked(nil)
	return n, hadMessage
}

// Left counts the calls and messages that Drain would wait for, except those whose work skip returns true for. skip runs
// under the mailbox's lock.
func (m *Mailbox) Left(skip func(work any) bool) (calls, messages int) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	return m.leftLocked(skip)
}

func (m *Mailbox) leftLocked(skip func(work any) bool) (calls, messages int) {
	for x := range m.entriesLocked() {
		switch {
		case x.isIgnored || skip != nil && skip(x.Work):
		case x.Kind.isMessage():
			messages += x.amount().Count
		case x.Kind == Call || x.Kind == UnlimitedCall:
			calls++
		}
	}
	return calls, messages
}

func (k Kind) isMessage() bool { return k == Message || k == Credited }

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
