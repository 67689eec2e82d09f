package mailbox

// A Series is the Work of an entry that holds several small messages, one after the other in memory. That is only an
// encoding: each message counts by itself, and gets an entry of its own when its turn comes.
type Series interface {
	// Split takes the first message off, and returns an entry with its Work and Bytes. It runs under the mailbox's lock.
	Split() *Entry
}

// NewSeries returns the entry for a series with at least one message.
func NewSeries(s Series, k Kind, n Amount) Entry {
	return Entry{Work: s, Kind: k, Bytes: uint32(n.Bytes), more: int32(n.Count - 1), isSeries: true}
}

// Append is like Put for a message, but lets it join the last entry. add gets that series under the mailbox's lock, and may
// decline. If Append reports false, nothing has changed.
func (m *Mailbox) Append(bytes int, s Sender, add func(work any) bool) (_ Duty, isAdded bool) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	x := m.queue.tail
	if x == nil || !x.isSeries || x.Kind != Message || x.Bytes > 1<<30 || !m.messages.hasRoomLocked(s) || !add(x.Work) {
		return Nothing, false
	}
	m.messages.used.add(Amount{1, bytes})
	m.direct++
	x.more, x.Bytes, m.queued = x.more+1, x.Bytes+uint32(bytes), m.queued+1
	return m.watchLocked(), true
}

// Again is like Next if a series is next, but uses x, the entry whose message has just run, for its first message. split
// gets the series under the mailbox's lock, and returns the bytes of that message, or declines with 0.
func (m *Mailbox) Again(x *Entry, split func(work any) (bytes uint32)) bool {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	s := m.queue.head
	if s == nil || !s.isSeries || m.current != x {
		return false
	}
	bytes := split(s.Work)
	if bytes == 0 {
		return false
	}
	m.freeLocked(x.Kind, x.amount()) // s is left, so nothing has to happen afterwards.
	x.Bytes = bytes
	m.splitLocked(s, x)
	m.queued--
	m.begun++
	return true
}

// splitLocked accounts for x, which was the first message of s.
func (m *Mailbox) splitLocked(s, x *Entry) {
	x.Kind, s.Bytes = s.Kind, s.Bytes-x.Bytes
	if s.more == 0 {
		m.queue.remove(s)
		s.place = outside
	} else {
		s.more--
	}
}

// Withdraw is like Done for a series. It returns how many messages were left in it.
func (m *Mailbox) Withdraw(s *Entry) (count int) {
	m.messages.mu.Lock()
	if s.place == queued {
		count = s.amount().Count
	}
	after := m.finishLocked(s)
	m.messages.mu.Unlock()
	after.do()
	return count
}
