package actors

import (
	"context"
	"fmt"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
)

// Admission bounds an actor's mailbox, which holds its queued and running calls: see vat.Admitting. Further calls fail
// as exc.Overloaded at once. Streaming calls and one-way messages never fail that way, because their senders wait
// instead.
type Admission struct {
	Calls int    // 0 means 1,024
	Bytes uint64 // the size of the parameters of these calls; 0 means 64 MiB

	// IdempotencyKeys admits calls with vat.WithIdempotencyKey, which are otherwise refused. The object then has to
	// deduplicate them, as those of saved.Serve do.
	IdempotencyKeys bool
}

// The defaults of Admission.
const (
	defaultCalls = 1024     // running or queued non-streaming calls per actor (see vat.Admitting); beyond: overloaded
	defaultBytes = 64 << 20 // bytes of their parameters (see vat.Admitting); beyond: overloaded
)

// A Queue orders the calls in a mailbox. The mailbox belongs to the [Host], not to an instance, so queued calls survive
// a restart. Package vat uses one kind of queue for actors and for plain objects.
//
// For each call, the queue calls Host.Admit or Host.Stream when the call arrives, Host.Call to run the method, and
// Host.Answered or Host.Streamed before the caller gets the results. If it has a Shutdown() method, that is called when
// the actor stops, and must not call the Host.
type Queue interface {
	Do(f func())            // see Host.InTurn
	Blocked() time.Duration // see Host.Blocked
	Busy() string           // see Host.Busy
}

// A vatQueue is the Queue of an actor in a vat, which knows the calls that run.
type vatQueue interface {
	Queue
	// DoNext runs f before the queued calls.
	DoNext(f func())
	// AfterMessages is like Do, but f also waits for the local one-way messages that have called Go.
	AfterMessages(f func())
	// DoAs is like Do, but f gets a context like that of a method.
	DoAs(m *capnp.Method, f func(context.Context))
	// Interrupt cancels the contexts of the methods that run on an instance, or on any instance if on is nil.
	Interrupt(on *Instance, cause error)
	// Abandon fails the calls of these methods, and lets the next call begin.
	Abandon(on *Instance, err error)
	// Begun returns how many calls have begun so far.
	Begun() uint32
	// Batched returns how many one-way messages share their slot with an earlier one.
	Batched() int
}

// begunIn returns how many calls have begun in q so far, or 0 if q doesn't count them.
func begunIn(q Queue) uint32 {
	if q, ok := q.(vatQueue); ok {
		return q.Begun()
	}
	return 0
}

// QueueIn makes q order all calls. Call it before Begin or Start.
func (h *Host) QueueIn(q Queue) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.queue = q
}

// Admission returns the bounds of the mailbox.
func (h *Host) Admission() Admission { return h.settings.admission }

// Admit counts a call for Admission, with the size of its parameters. It returns an error if there are too many.
func (h *Host) Admit(bytes int) error {
	size := int64(bytes)
	h.open.Add(1)
	calls, all := int(h.calls.Add(1)), h.bytes.Add(size)
	limit := h.settings.admission
	if calls > limit.Calls || uint64(all) > limit.Bytes {
		h.Answered(bytes)
		return exc.New(exc.Overloaded, "", fmt.Sprintf("%s: %d calls with %d bytes wait: Admission allows %d with %d",
			h.Name(), calls-1, all-size, limit.Calls, limit.Bytes))
	}
	return nil
}

// Answered releases the slot that Admit took.
func (h *Host) Answered(bytes int) {
	h.bytes.Add(-int64(bytes))
	h.calls.Add(-1)
	h.Streamed()
}

// Exempt keeps an admitted call from counting toward Admission.Calls, until undo is called.
func (h *Host) Exempt() (undo func()) {
	h.calls.Add(-1)
	return func() { h.calls.Add(1) }
}

// openCalls returns the number of calls, messages and callbacks that wait or run.
func (h *Host) openCalls() int {
	n := int(h.open.Load())
	if n > 0 {
		if q, ok := h.Queue().(vatQueue); ok {
			n += q.Batched()
		}
	}
	return n
}

// Stream is like Admit, for work that Admission doesn't limit, such as a streaming call. It never fails.
func (h *Host) Stream() { h.open.Add(1) }

// Streamed releases the slot that Stream took.
func (h *Host) Streamed() {
	if h.open.Add(-1) == 0 && h.closing.Load() {
		go h.End(nil) // The caller may hold a lock.
	}
}

// Close stops the actor once all accepted calls have been answered. It does not wait. No more timers or monitors begin,
// and those that have called Go are canceled.
func (h *Host) Close() {
	h.closing.Store(true)
	if h.open.Load() == 0 {
		h.End(nil)
	} else if q, ok := h.Queue().(vatQueue); ok {
		q.Do(func() {
			if h.calls.Load() == 0 {
				q.Interrupt(nil, (*releasedError)(h))
			}
		})
	}
}

// Blocked returns how long the next call has been waiting for its turn. If the time is long, a method is probably
// blocked without having called Go.
func (h *Host) Blocked() time.Duration {
	if h.openCalls() < 2 {
		return 0
	}
	return h.Queue().Blocked()
}

// Busy says what has kept calls waiting for a long time, or returns "" if nothing has.
func (h *Host) Busy() string { return h.Queue().Busy() }
