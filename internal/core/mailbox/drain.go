package mailbox

import "iter"

// A Place says where an entry is in its mailbox.
type Place = place

// The places that Each reports.
const (
	Queued   = queued
	Current  = current
	Detached = detached
)

// IsCall reports whether the sender of such an entry gets its outcome.
func (k Kind) IsCall() bool { return k == Call || k == UnlimitedCall || k == Uncredited }

// Each calls f for each entry, with the number of messages that it stands for. f runs under the mailbox's lock.
func (m *Mailbox) Each(f func(x *Entry, count int, at Place)) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	for x := range m.entriesLocked() {
		f(x, x.amount().Count, x.place)
	}
}

// WithdrawSeries is like Withdraw for the queued series with a tag that match. It splits them, and returns the Work of their messages,
// which never get a turn. matches runs under the mailbox's lock.
func (m *Mailbox) WithdrawSeries(tag uint32, tagOf Tagger, matches func(*Entry) bool) (works []any) {
	var after []afterwards
	m.messages.mu.Lock()
	for _, s := range m.taggedLocked(tag, tagOf) {
		if s.place != queued || !s.isSeries || !matches(s) {
			continue
		}
		for range s.amount().Count {
			works = append(works, s.Work.(Series).Split().Work)
		}
		after = append(after, m.finishLocked(s))
	}
	m.messages.mu.Unlock()
	for _, a := range after {
		a.do()
	}
	return works
}

// IsMessage reports whether such an entry is a one-way message or a stream item.
func (k Kind) IsMessage() bool { return k == Message || k == Credited }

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

// WhenEmpty arranges a call of f for when no call, message or callback is left. If none is left now, it only reports false.
func (m *Mailbox) WhenEmpty(f func()) bool {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	if m.lenLocked() == 0 {
		return false
	}
	m.whenEmpty = f
	return true
}

// Track adds a message that runs elsewhere, so that a graceful stop finds it until Done.
func (m *Mailbox) Track(x *Entry) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	x.Kind, x.place = Credited, detached
	m.credited++
	m.detached.insert(x, m.detached.tail, nil)
}
