package mailbox

import (
	"cmp"
	"time"
)

// This file decides which calls an overloaded mailbox sheds.
//
// In a queue that is longer than its callers' timeout, each call begins just before its deadline, and is wasted. The first
// such call proves the overload, and shows how much time a call needs. From then on, a call whose turn comes with less time
// left is shed, if newer calls with a deadline can use that turn. The others keep their order. Nothing is shed before a call
// has been wasted, so a burst that fits its deadlines loses no call. A call that times out although it had ample time proves
// nothing.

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

// A Run describes a call whose method has just returned.
type Run struct {
	Budget
	Began      time.Time // when its turn came
	Outcome    Outcome
	IsDetached bool // It has let later calls run beside it.
	Workers    int  // the size of its pool, or 1
}

// An Outcome says how a method has ended.
type Outcome uint8

const (
	Succeeded Outcome = iota
	Failed
	TimedOut // It has returned a timeout error, although its context isn't done.
	Canceled // Its context is done.
)

// An overload is what the calls in a long queue have shown. It ends when the mailbox is empty.
type overload struct {
	mean time.Duration // moving average of their run times
	runs int           // how many it covers, up to meanRuns

	hasSucceeded bool
	timeouts     int // consecutive calls that have timed out in the last third of their time

	// These say how much of the receiver's time the calls take, as opposed to messages and more patient calls.
	since        time.Time
	served, shed time.Duration // the run times of both kinds of calls since then; estimated for shed ones
	workers      int

	timeout time.Duration // the longest timeout of the wasted calls
	need    time.Duration // the most time that one of them would have needed
	until   time.Time     // when shedding ends if the mailbox is never empty; zero until a call is wasted
}

const (
	// overloadTimeouts is for how many timeouts a wasted call counts. If the overload lasts longer, another call is wasted.
	overloadTimeouts = 10
	// lookBack is how many of the newest calls with a deadline ShouldShed examines.
	lookBack = 32
	// meanRuns is about how many calls the mean run time covers.
	meanRuns = 32
	// ampleRuns is how many mean run times are ample for a call.
	ampleRuns = 5
	// earlyTimeouts is how many consecutive timeout errors show that a method keeps much of its time in reserve. A single one may
	// come from a backend.
	earlyTimeouts = 32
)

// NoteRun learns from a call that has run.
func (m *Mailbox) NoteRun(r Run) {
	timeout := r.timeout()
	if r.Began.Sub(r.Arrival) < timeout/3 { // The queue is too short to waste calls.
		return
	}
	now := time.Now()
	ran := min(now.Sub(r.Began), timeout/3*2)
	if r.IsDetached && ran > timeout/4 { // It is a long poll, which holds up nobody.
		return
	}
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	if !m.isRunning {
		return
	}
	if m.overload == nil {
		m.overload = &overload{since: r.Began, workers: r.Workers}
	}
	o := m.overload
	o.served += ran
	if period := now.Sub(o.since); period > timeout { // Earlier calls count less and less.
		o.since, o.served, o.shed = now.Add(-period/2), o.served/2, o.shed/2
	}

	unused := max(r.Deadline.Sub(now), 0)
	o.hasSucceeded = o.hasSucceeded || r.Outcome == Succeeded
	o.timeouts++
	if r.Outcome < TimedOut || unused > timeout/3 { // Other errors may be ordinary answers.
		o.timeouts = 0
	}
	isWasted := o.timeouts > 0 && r.IsNearlyOver(now) || o.hasSucceeded && o.timeouts >= earlyTimeouts
	ample := cmp.Or(ampleRuns*o.mean, timeout/4)
	hadAmple := min(ran, r.Deadline.Sub(r.Began)) > ample // Then the method is to blame, not the queue.
	if r.Outcome != Succeeded && unused <= timeout/3 {
		ran = max(ran, o.mean) // It may have been cut short.
	}
	o.runs = min(o.runs+1, meanRuns)
	o.mean += (ran - o.mean) / time.Duration(o.runs)
	if !isWasted || hadAmple {
		return
	}

	if now.After(o.until) {
		o.timeout, o.need = 0, 0
	}
	need := min(ran+ran/4, ample)
	if r.Outcome != Canceled { // The method keeps this much time in reserve.
		need += unused
	}
	o.timeout, o.need = max(o.timeout, timeout), max(o.need, need)
	o.until = now.Add(overloadTimeouts * timeout)
}

// ShouldShed reports whether a call whose turn has come should fail instead of running.
func (m *Mailbox) ShouldShed(b Budget, now time.Time) bool {
	m.messages.mu.Lock()
	defer m.messages.mu.Unlock()
	o := m.overload
	if o == nil || now.After(o.until) {
		return false
	}
	margin := o.margin(now)
	if !o.isLate(b, now, margin) {
		return false
	}
	// While the call could still be answered, there must be enough other calls that can use the time.
	seen, timely := 0, 0
	for x := m.queue.tail; x != nil && seen < lookBack; x = x.prev {
		if newer, ok := x.budget(); ok {
			if seen++; !o.isLate(newer, now, margin) {
				timely++
			}
		}
	}
	if timely < lookBack && time.Duration(timely)*o.need <= b.Deadline.Sub(now) {
		return false
	}
	o.shed += o.mean
	return true
}

// margin returns the time that a call must have left. It is up to a quarter of the timeout, for the delays that a receiver
// can't see: those of the network, and of the caller's scheduler.
//
// Shedding shortens only the part of a wait that such calls cause. If other work fills the queue, no call might ever have a
// quarter left. So the margin shrinks with the share of the receiver's time that the calls ask for, and never exceeds the share
// that they get.
func (o *overload) margin(now time.Time) time.Duration {
	period := float64(max(now.Sub(o.since), 1)) * float64(o.workers)
	asked, served := float64(o.served+o.shed)/period, float64(o.served)/period
	return max(o.need, time.Duration(min(0.25, asked/4, served)*float64(o.timeout)))
}

// isLate reports whether a call has less time left than the margin. That is scaled down for shorter timeouts than the wasted
// calls had, so a call that has hardly waited is never late.
func (o *overload) isLate(b Budget, now time.Time, margin time.Duration) bool {
	return float64(b.Deadline.Sub(now)) < float64(margin)*min(1, float64(b.timeout())/float64(o.timeout))
}

func (x *Entry) budget() (_ Budget, ok bool) {
	if call, ok := x.Work.(Budgeted); ok {
		return call.Budget()
	}
	return Budget{}, false
}
