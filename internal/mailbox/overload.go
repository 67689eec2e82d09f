package mailbox

import (
	"time"
)

// This file decides which calls an overloaded mailbox sheds.
//
// In a queue that is longer than its callers' timeout, each call begins just before its deadline, and is wasted. The first
// such call proves the overload, and shows how much time a call needs. From then on, a call whose turn comes with less time
// left is shed, if newer entries can use that turn. The others keep their order. Nothing is shed before a call has been wasted,
// so a burst that fits its deadlines loses no call. A call that times out although it had ample time proves nothing.

// A Budget is the time that a call has, from its arrival in the mailbox to its deadline.
type Budget struct{ Arrival, Deadline time.Time }

// Budgeted is the Work of an entry that may have a deadline.
type Budgeted interface {
	// Budget reports false for an entry that must never be shed. It may run under the mailbox's lock.
	Budget() (_ Budget, ok bool)
}

func (b Budget) timeout() time.Duration { return b.Deadline.Sub(b.Arrival) }

// IsNearlyOver reports whether a call that is canceled now has probably timed out. A remote caller's clock started before the
// call arrived, so its cancellation can come before the deadline.
func (b Budget) IsNearlyOver(now time.Time) bool { return b.Deadline.Sub(now) <= b.timeout()/8 }

// An overload is what the calls in a long queue have shown. It ends when the mailbox is empty.
type overload struct {
	mean time.Duration // moving average of their run times
	runs int           // how many it covers, up to meanRuns

	timeout time.Duration // the longest timeout of the wasted calls
	need    time.Duration // their longest run time plus a quarter, but no more than is ample
	until   time.Time     // when shedding ends if the mailbox is never empty; zero until a call is wasted
}

const (
	// overloadTimeouts is for how many timeouts a wasted call counts. If the overload lasts longer, another call is wasted.
	overloadTimeouts = 10
	// lookBack is how many of the newest entries ShouldShed examines.
	lookBack = 32
	// meanRuns is about how many calls the mean run time covers.
	meanRuns = 32
	// ampleRuns is how many mean run times are ample for a call.
	ampleRuns = 5
)

// NoteRun records a call whose turn came at began, and whose method has just returned. isCanceled says that its context is done.
func (m *Mailbox) NoteRun(b Budget, began time.Time, isCanceled bool) {
	timeout := b.timeout()
	if began.Sub(b.Arrival) < timeout/3 { // The queue is too short to waste calls.
		return
	}
	now := time.Now()
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	if !m.isRunning {
		return
	}
	ran := min(now.Sub(began), timeout/3*2)
	if m.overload == nil {
		m.overload = &overload{mean: ran}
	}
	o := m.overload
	ample := ampleRuns * o.mean
	o.runs = min(o.runs+1, meanRuns)
	o.mean += (ran - o.mean) / time.Duration(o.runs)
	if !isCanceled || !b.IsNearlyOver(now) {
		return
	}
	if min(ran, b.Deadline.Sub(began)) > ample { // The method is to blame, not the queue. It may be a long poll.
		return
	}
	if now.After(o.until) {
		o.timeout, o.need = 0, 0
	}
	o.timeout, o.need = max(o.timeout, timeout), max(o.need, min(ran+ran/4, ample))
	o.until = now.Add(overloadTimeouts * timeout)
}

// ShouldShed reports whether a call whose turn has come should fail instead of running.
func (m *Mailbox) ShouldShed(b Budget, now time.Time) bool {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	o := m.overload
	if o == nil || now.After(o.until) || !o.isLate(b, now) {
		return false
	}
	// Shedding must not leave the object idle while the call could still be answered.
	timely := 0
	for x, n := m.queue.tail, 0; x != nil && n < lookBack; x, n = x.prev, n+1 {
		if !o.isLateEntry(x, now) {
			timely++
		}
	}
	return timely == lookBack || time.Duration(timely)*o.need > b.Deadline.Sub(now)
}

// isLate reports whether a call has too little time left. The margin is at least a quarter of the timeout, for the delays
// that a receiver can't see: those of the network, and of the caller's scheduler. It is scaled down for shorter timeouts than
// the wasted calls had, so a call that has hardly waited is never late.
func (o *overload) isLate(b Budget, now time.Time) bool {
	margin := float64(max(o.need, o.timeout/4)) * min(1, float64(b.timeout())/float64(o.timeout))
	return float64(b.Deadline.Sub(now)) < margin
}

func (o *overload) isLateEntry(x *Entry, now time.Time) bool {
	call, ok := x.Work.(Budgeted)
	if !ok {
		return false
	}
	b, ok := call.Budget()
	return ok && o.isLate(b, now)
}
