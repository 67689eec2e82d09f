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

// A Kind says how an entry is admitted. Calls and messages each have the whole limit. If they shared it, a flood of
// messages would make calls fail, and long-running calls would block the messages that they wait for.
type Kind uint8

const (
	Call          Kind = iota // is refused at the limit, because its caller can handle an error
	Message                   // a one-way message or stream item, whose sender waits at the limit
	Credited                  // such a message whose sender holds credit until it has run. Each vat has its own, so none can starve another.
	UnlimitedCall             // a call that other limits bound
	Callback                  // a timer, monitor or function of the object's actor
	Chore                     // a step of the runtime itself, which nothing counts
)

// An Entry is a place in a mailbox. It belongs to one mailbox, and is put only once.
type Entry struct {
	Work any // what to run, for the mailbox's user

	prev, next *Entry
	Bytes      uint32
	more       int32 // messages of a series beyond the first
	isSeries   bool
	Kind       Kind
	place      place
}

func (x *Entry) amount() Amount { return Amount{1 + int(x.more), int(x.Bytes)} }

// A place says where an entry is.
type place uint8

const (
	outside  place = iota // not put yet, or done
	queued                // waits for its turn
	current               // has the turn
	detached              // still runs, but has given up the turn
)

// A list links entries in both directions.
type list struct{ head, tail *Entry }

func (l *list) insert(x, prev, next *Entry) {
	if x.prev, x.next = prev, next; prev == nil {
		l.head = x
	} else {
		prev.next = x
	}
	if next == nil {
		l.tail = x
	} else {
		next.prev = x
	}
}

func (l *list) remove(x *Entry) {
	if x.prev == nil {
		l.head = x.next
	} else {
		x.prev.next = x.next
	}
	if x.next == nil {
		l.tail = x.prev
	} else {
		x.next.prev = x.prev
	}
	x.prev, x.next = nil, nil
}

// An Owner is the object behind a mailbox.
type Owner interface {
	// Closed is called once, without locks, when the last hold has ended and the last call or message is done.
	Closed()
}

// A Mailbox holds the entries of one object from their admission until they are done. They take turns in order.
type Mailbox struct {
	messages Credit // Its mutex guards all fields but holds and owner.
	calls    Amount

	queue    list
	current  *Entry
	detached list

	queued, direct, credited, unlimited, callbacks int32 // direct counts messages of the kind Message
	begun                                          uint32
	isRunning                                      bool // a goroutine takes the turns, or is about to
	isWatched                                      bool // see MustWatch

	holds     atomic.Int32 // negative once the mailbox is closed
	owner     Owner
	whenEmpty func() // see WhenEmpty; guarded by the mutex
}

// Init sets the limit, and the owner, which may be nil. Then the mailbox never closes.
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

// Refusal is the error of a call beyond the limit.
type Refusal struct{ Used, Limit Amount }

func (r *Refusal) Error() string {
	return fmt.Sprintf("%d calls with %d bytes wait: Admission allows %d with %d", r.Used.Count, r.Used.Bytes, r.Limit.Count, r.Limit.Bytes)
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
		m.messages.progress++
		x.place, m.current = current, x
	}
	m.messages.mu.Unlock()
	after.do()
	return x
}

// Detach lets x, which has the turn, run beside the next entries. It is done when Done is called.
func (m *Mailbox) Detach(x *Entry) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	if x.place == current {
		x.place, m.current = detached, nil
		m.detached.insert(x, m.detached.tail, nil)
	}
}

// Leave is for a goroutine that can't go on with its run. If it returns true, another one must call Next.
func (m *Mailbox) Leave() (mustRun bool) {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	m.isRunning = m.queue.head != nil
	return m.isRunning
}

// Done takes x out of the mailbox, wherever it is, and frees its room. It is idempotent.
func (m *Mailbox) Done(x *Entry) {
	m.messages.mu.Lock()
	after := m.finishLocked(x)
	m.messages.mu.Unlock()
	after.do()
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
	return m.calls.Count + int(m.direct+m.credited+m.unlimited+m.callbacks)
}
