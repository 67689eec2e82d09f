package mailbox

// Counts say what is in a mailbox.
type Counts struct {
	Calls, Messages, Callbacks int // that are queued or run
	Queued                     int // entries that wait for their turn
	Begun                      uint32
}

// Len returns the number of calls, messages and callbacks.
func (c Counts) Len() int { return c.Calls + c.Messages + c.Callbacks }

// Counts returns what is in the mailbox now.
func (m *Mailbox) Counts() Counts {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	return Counts{m.calls.Count + m.items.Count + int(m.unlimited), int(m.direct + m.credited), int(m.callbacks), int(m.queued), m.begun}
}

// IsClosed reports whether the mailbox has closed. It still runs callbacks.
func (m *Mailbox) IsClosed() bool { return m.holds.Load() < 0 }

// Look is for the goroutine that was told MustWatch. It returns how many turns have begun, and whether entries wait. If
// none does, the watch is over.
func (m *Mailbox) Look() (begun uint32, waits bool) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	m.isWatched = m.queue.head != nil
	return m.begun, m.isWatched
}

// Watch is for an entry that has to wait although its turn has come. It returns MustWatch unless somebody watches already.
func (m *Mailbox) Watch() Duty {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	return m.watchLocked()
}

// Running returns the work of the entries that run, oldest first.
func (m *Mailbox) Running() (all []any) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	for x := range m.entriesLocked() {
		if x.place == queued {
			break
		}
		all = append(all, x.Work)
	}
	return all
}

// WithLock calls f under the mailbox's lock, so that it can read what Series.Split changes.
func (m *Mailbox) WithLock(f func()) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	f()
}

// Queued returns the work of the entries that wait for their turn, oldest first.
func (m *Mailbox) Queued() (all []any) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	for x := m.queue.head; x != nil; x = x.next {
		all = append(all, x.Work)
	}
	return all
}

// Current returns the work of the entry that has the turn, or nil.
func (m *Mailbox) Current() any {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	if m.current == nil {
		return nil
	}
	return m.current.Work
}

// IsFull reports whether some sender of messages may have to wait.
func (m *Mailbox) IsFull() bool {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	return !m.messages.hasRoomLocked(nil) || int(m.credited) >= m.Limit().Count
}

// Doubled returns the count that the mailbox's Credit can grant to a sender in a cycle: see the function Doubled.
func (m *Mailbox) Doubled() int {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	used, entries := m.messages.used, 0
	for x := range m.entriesLocked() {
		if x.Kind.IsMessage() {
			entries++
		}
	}
	return Doubled(used, Footprint(used, min(entries, used.Count)), m.messages.limit.Bytes)
}
