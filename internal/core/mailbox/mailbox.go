package mailbox

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
)

// The default limit of a mailbox.
const (
	DefaultCalls = 1024     // running or queued calls per actor, and as many one-way messages and stream items per object (see vat.Admitting); beyond: a call is overloaded, other senders wait
	DefaultBytes = 64 << 20 // bytes of their parameters (see vat.Admitting); beyond: the same
)

// Default is the limit of plain objects, and of actors that set none.
var Default = Amount{DefaultCalls, DefaultBytes}

// An Owner is the object behind a mailbox.
type Owner interface {
	// Closed is called once, without locks, when the last hold has ended and the last call or message is done.
	Closed()
}

// A Mailbox holds the calls, messages and callbacks of one object, from their admission until they are done. It orders
// and counts them, but runs nothing itself: the methods that add entries return a Duty.
//
// An entry is queued, then current, and may be detached to run beside later ones. At most one is current, and at most one
// goroutine calls Next: the one that was told MustRun, until Next returns nil or it calls Leave. An entry counts toward
// the limit of its Kind until it is done, and each message of a series counts by itself. The mailbox closes once, when it
// has no holds, calls or messages. After that it admits only callbacks and chores.
//
// One mutex, that of the Credit, guards all fields but holds and owner, so a message takes its room and its place in one
// step. Series.Split and the functions passed to Append, Again and Each run under it. Owner.Closed and the function of
// WhenEmpty run after it is unlocked.
type Mailbox struct {
	messages Credit
	calls    Amount
	items    Amount // of the kind Uncredited

	queue    list
	current  *Entry
	detached list
	tags     *tagIndex // usually nil
	overload *overload // nil unless a call has waited long since the mailbox was last empty

	queued, direct, credited, unlimited, callbacks int32 // direct counts messages of the kind Message
	begun                                          uint32
	isRunning                                      bool // a goroutine takes the turns, or is about to
	isWatched                                      bool // see MustWatch
	countsItems                                    bool // see CountItems

	holds     atomic.Int32 // negative once the mailbox is closed
	owner     Owner
	whenEmpty func() // see WhenEmpty
}

// Init sets the limit and the owner. If the owner is nil, the mailbox never closes.
func (m *Mailbox) Init(limit Amount, owner Owner) { m.messages.limit, m.owner = limit, owner }

// Limit returns the limit.
func (m *Mailbox) Limit() Amount { return m.messages.limit }

// Credit returns the credit of this vat's senders. Those that put entries of the kind Credited take and return it themselves.
func (m *Mailbox) Credit() *Credit { return &m.messages }

// A Duty is what the caller has to do after it has added entries. It is a set of bits.
type Duty uint8

const (
	Nothing   Duty = 0
	MustRun   Duty = 1 // The mailbox was idle: call Next until it returns nil.
	MustWatch Duty = 2 // An entry has to wait, and nobody watches the mailbox: call Look now and then, until nothing waits.
)

var (
	ErrFull   = errors.New("the mailbox is full")
	ErrClosed = errors.New("the object has been released")
)

// Refusal is the error of a call beyond the limit. Limit.Count is 0 if only bytes are limited.
type Refusal struct{ Used, Limit Amount }

func (r *Refusal) Error() string {
	if r.Limit.Count == 0 {
		return fmt.Sprintf("%d stream items wait, and take %d bytes: Admission allows %d", r.Used.Count, r.Used.Bytes, r.Limit.Bytes)
	}
	text := fmt.Sprintf("%d calls with %d bytes wait: Admission allows %d with %d", r.Used.Count, r.Used.Bytes, r.Limit.Count, r.Limit.Bytes)
	if r.Used == (Amount{}) {
		text += ", and this call alone is larger"
	}
	return text
}

// Put admits x, and queues it. At the limit, a call gets a *Refusal, and a message ErrFull: its sender may then call Wait.
func (m *Mailbox) Put(x *Entry) (Duty, error) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	if err := m.admitLocked(x.Kind, x.amount()); err != nil {
		return Nothing, err
	}
	return m.enqueueLocked(x, m.queue.tail, nil), nil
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

// Wait is like Put for a message, but waits in line until there is room: see Credit.Take.
func (m *Mailbox) Wait(x *Entry, s Sender, await Awaiter) (Duty, error) {
	if !m.Hold() {
		return Nothing, ErrClosed
	}
	defer m.Release()
	if err := m.messages.Take(x.amount(), s, await); err != nil {
		return Nothing, err
	}
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	m.direct += 1 + x.more
	return m.enqueueLocked(x, m.queue.tail, nil), nil
}

// Reserve is the first half of Put, and Enqueue the second.
func (m *Mailbox) Reserve(k Kind, n Amount) error {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	return m.admitLocked(k, n)
}

// Enqueue queues an entry that Reserve has admitted.
func (m *Mailbox) Enqueue(x *Entry) Duty {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	return m.enqueueLocked(x, m.queue.tail, nil)
}

// PutFirst queues a callback or chore before all other entries.
func (m *Mailbox) PutFirst(x *Entry) Duty {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	_ = m.admitLocked(x.Kind, x.amount()) // can't fail
	return m.enqueueLocked(x, nil, m.queue.head)
}

// PutIfIdle queues a callback if its turn would come at once.
func (m *Mailbox) PutIfIdle(x *Entry) (_ Duty, isPut bool) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	if m.current != nil || m.queue.head != nil {
		return Nothing, false
	}
	_ = m.admitLocked(x.Kind, x.amount()) // can't fail
	return m.enqueueLocked(x, nil, nil), true
}

func (m *Mailbox) admitLocked(k Kind, n Amount) error {
	switch {
	case k == Chore:
	case k == Callback:
		m.callbacks += int32(n.Count)
	case m.holds.Load() < 0:
		return ErrClosed
	case k == UnlimitedCall:
		m.unlimited += int32(n.Count)
	case k == Call:
		if limit := m.Limit(); m.calls.Count+n.Count > limit.Count || m.calls.Bytes+n.Bytes > limit.Bytes {
			return &Refusal{m.calls, limit}
		}
		m.calls.add(n)
	case k == Uncredited:
		if err := m.checkItem(n); err != nil {
			return err
		}
		m.items.add(n)
	case k == Credited:
		m.credited += int32(n.Count)
	case m.messages.tryTakeLocked(n, nil):
		m.direct += int32(n.Count)
	default:
		return ErrFull
	}
	return nil
}

func (m *Mailbox) enqueueLocked(x, prev, next *Entry) (duty Duty) {
	m.queue.insert(x, prev, next)
	x.place, m.queued = queued, m.queued+1+x.more
	m.tags.add(x)
	if x.more > 0 || m.isRunning && x.Kind != Chore {
		duty = m.watchLocked()
	}
	if !m.isRunning {
		m.isRunning, duty = true, duty|MustRun
	}
	return duty
}

func (m *Mailbox) watchLocked() Duty {
	if m.isWatched {
		return Nothing
	}
	m.isWatched = true
	return MustWatch
}

// Next ends the turn of the current entry, which is done unless it was detached, and returns the entry whose turn is next.
// If there is none, the run is over.
func (m *Mailbox) Next() *Entry {
	var after afterwards
	m.messages.mu.Lock()
	if m.current != nil {
		after = m.finishLocked(m.current)
	}
	x := m.queue.head
	if m.isRunning = x != nil; x != nil {
		if s := x; s.isSeries {
			x = s.Work.(Series).Split()
			m.splitLocked(s, x)
		} else {
			m.queue.remove(x)
		}
		m.queued--
		m.begun++
		x.place, m.current = current, x
	} else {
		m.overload = nil
	}
	m.messages.mu.Unlock()
	after.do()
	return x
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
	m.untagLocked(x)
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
		m.untagLocked(s)
	} else {
		s.more--
	}
}

// Detach lets x, which has the turn, run beside the next entries. It is done when Done is called.
func (m *Mailbox) Detach(x *Entry) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	if x.place == current {
		x.place, m.current = detached, nil
		m.tags.add(x)
		m.detached.insert(x, m.detached.tail, nil)
	}
}

// Requeue puts a detached entry that hasn't begun before all others. It does nothing if x is done. The caller must have the turn.
func (m *Mailbox) Requeue(x *Entry) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	if x.place == detached {
		m.detached.remove(x)
		m.queue.insert(x, nil, m.queue.head)
		x.place, m.queued = queued, m.queued+1
	}
}

// IsDone reports whether x has left the mailbox.
func (m *Mailbox) IsDone(x *Entry) bool {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	return x.place == outside
}

// Leave is for a goroutine that can't go on with its run. If it returns true, another one must call Next.
func (m *Mailbox) Leave() (mustRun bool) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	m.isRunning = m.queue.head != nil
	if !m.isRunning {
		m.overload = nil
	}
	return m.isRunning
}

// Done takes x out of the mailbox, wherever it is, and frees its room. It is idempotent.
func (m *Mailbox) Done(x *Entry) {
	m.messages.mu.Lock()
	after := m.finishLocked(x)
	m.messages.mu.Unlock()
	after.do()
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

func (m *Mailbox) finishLocked(x *Entry) afterwards {
	switch x.place {
	case outside:
		return afterwards{}
	case queued:
		m.queue.remove(x)
		m.queued -= 1 + x.more
	case current:
		m.current = nil
	case detached:
		m.detached.remove(x)
	}
	x.place = outside
	m.untagLocked(x)
	return m.freeLocked(x.Kind, x.amount())
}

// Free undoes Reserve.
func (m *Mailbox) Free(k Kind, n Amount) {
	m.messages.mu.Lock()
	after := m.freeLocked(k, n)
	m.messages.mu.Unlock()
	after.do()
}

func (m *Mailbox) freeLocked(k Kind, n Amount) (after afterwards) {
	switch k {
	case Call:
		m.calls.remove(n)
	case Uncredited:
		m.items.remove(n)
	case Message:
		m.direct -= int32(n.Count)
		m.messages.giveLocked(n)
	case Credited:
		m.credited -= int32(n.Count)
		m.messages.progress++
	case UnlimitedCall:
		m.unlimited -= int32(n.Count)
	case Callback:
		m.callbacks -= int32(n.Count)
	}
	if m.whenEmpty != nil && m.lenLocked() == 0 {
		after.whenEmpty, m.whenEmpty = m.whenEmpty, nil
	}
	after.closed = m.closeIfUnusedLocked()
	return after
}

// afterwards has the calls that must wait until the mutex is unlocked.
type afterwards struct {
	whenEmpty func()
	closed    Owner
}

func (a afterwards) do() {
	if a.whenEmpty != nil {
		a.whenEmpty()
	}
	if a.closed != nil {
		a.closed.Closed()
	}
}

// Exempt keeps one call from counting toward the number of calls, until undo is called.
func (m *Mailbox) Exempt() (undo func()) {
	move := func(n int) {
		m.messages.mu.Lock()
		defer m.messages.mu.Unlock()
		m.calls.Count, m.unlimited = m.calls.Count-n, m.unlimited+int32(n)
	}
	move(1)
	return func() { move(-1) }
}

// Hold keeps the mailbox open until Release. It reports false if the mailbox has closed; Release is harmless then.
func (m *Mailbox) Hold() bool { return m.holds.Add(1) > 0 }

// Release ends a hold. After the last one, the mailbox closes as soon as its calls and messages are done.
func (m *Mailbox) Release() {
	if m.holds.Add(-1) == 0 {
		m.messages.mu.Lock()
		after := afterwards{closed: m.closeIfUnusedLocked()}
		m.messages.mu.Unlock()
		after.do()
	}
}

func (m *Mailbox) closeIfUnusedLocked() Owner {
	if m.owner != nil && m.holds.Load() == 0 && m.lenLocked() == int(m.callbacks) && m.holds.CompareAndSwap(0, math.MinInt32/2) {
		return m.owner
	}
	return nil
}

func (m *Mailbox) lenLocked() int {
	return m.calls.Count + m.items.Count + int(m.direct+m.credited+m.unlimited+m.callbacks)
}
