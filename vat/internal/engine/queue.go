package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A queue has the calls on one object, which run one after the other: on the goroutine that read them from a connection if the
// object's methods are short, otherwise on a separate goroutine.
type queue struct {
	took   atomic.Int64                 // how long a method takes on average, in nanoseconds
	reader atomic.Pointer[turns.Reader] // the reader that runs a method, or nil
	latest atomic.Pointer[entry]        // the last one that began; nil after its end
	begun  atomic.Uint32                // how many have begun

	batchBytes atomic.Int32               // of the latest local batch, as an estimate for the next one
	open       atomic.Pointer[localBatch] // the last entry, if senders may still add messages to it; written under mu

	mu         sync.Mutex // guards what follows
	head, tail *entry     // those that wait
	detached   *entry     // the first of those whose methods have called Go, and still run
	waiting    int32      // their number
	isRunning  bool       // a goroutine runs the entries, or is about to
	watched    *busyWatch
}

// An entry of a queue is an *Incoming, or a function of the object's actor.
type entry struct {
	binding    *binding
	work       work
	prev, next *entry
}

type work interface {
	// run returns the event that answers the caller, or nil. isNext is false if another goroutine runs the next entries.
	run() (answer turns.Event, isNext bool)
}

type function func()

func (f function) run() (turns.Event, bool) {
	f()
	return nil, true
}

const (
	// shortMethod is how long the methods of an object may take on average to run on the goroutine that reads their calls. Waking
	// another goroutine takes up to this long.
	shortMethod = 20 * time.Microsecond
	// longestMethod limits how much a single slow method counts in the average.
	longestMethod = 10 * time.Millisecond
	// maxShort is how many short methods run before the next calls are read, and results are written.
	maxShort = 256
)

// enqueue adds x to the queue of b. If no goroutine runs that queue, it returns the task to run it.
func (b *binding) enqueue(x *entry) turns.Task {
	q := &b.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	q.insertLocked(x, q.tail, nil)
	var open *localBatch
	if all, isBatch := x.work.(*batch); isBatch {
		open, _ = all.source.(*localBatch)
	}
	if q.open.Load() != open { // A load is cheaper than a store.
		q.open.Store(open)
	}
	if b.claimLocked() {
		return (*startRun)(b)
	}
	return nil
}

func (q *queue) insertLocked(x, prev, next *entry) {
	if x.prev, x.next = prev, next; prev == nil {
		q.head = x
	} else {
		prev.next = x
	}
	if next == nil {
		q.tail = x
	} else {
		next.prev = x
	}
	q.waiting++
}

func (q *queue) removeLocked(x *entry) {
	if x.prev == nil {
		q.head = x.next
	} else {
		x.prev.next = x.next
	}
	if x.next == nil {
		q.tail = x.prev
	} else {
		x.next.prev = x.prev
	}
	x.prev, x.next = nil, nil
	q.waiting--
}

// claimLocked is called for a new entry. It reports whether the caller has to start a run.
func (b *binding) claimLocked() (mustRun bool) {
	q := &b.queue
	if q.isRunning && q.watched == nil {
		q.watched = watchBusy((*busyObject)(b), q.begun.Load(), b.e.Logger)
	}
	mustRun, q.isRunning = !q.isRunning, true
	return mustRun
}

// withdraw removes x, and reports false if x has left the queue already.
func (q *queue) withdraw(x *entry) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	isQueued := x.prev != nil || q.head == x
	if isQueued {
		q.removeLocked(x)
	}
	return isQueued
}

// startRun is the task that runs the queue of an object.
type startRun binding

func (s *startRun) Do() {
	s.e.Loop.Start((*run)(s), s.queue.took.Load() < int64(shortMethod))
}

// detach lets the next entries run beside the method of m, which has called Go. That method is likely to take long.
func (b *binding) detach(m *Incoming) {
	q := &b.queue
	q.mu.Lock()
	if m.wentOn.Swap(true) {
		q.mu.Unlock()
		return
	}
	if m.next, q.detached = q.detached, &m.entry; m.next != nil {
		m.next.prev = &m.entry
	}
	q.mu.Unlock()
	if r := q.reader.Load(); r != nil {
		r.Leave()
	}
	if !q.rest() {
		b.e.Loop.Start((*run)(b), false)
	}
}

// forget removes x from the detached entries, when its method has returned.
func (q *queue) forget(x *entry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if x.prev == nil {
		q.detached = x.next
	} else {
		x.prev.next = x.next
	}
	if x.next != nil {
		x.next.prev = x.prev
	}
	x.prev, x.next = nil, nil
}

// running returns the calls whose turn has come, and whose methods have not returned.
func (q *queue) running() (all []*Incoming) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for x := q.detached; x != nil; x = x.next {
		all = append(all, x.work.(*Incoming))
	}
	if x := q.latest.Load(); x != nil {
		if m, isCall := x.work.(*Incoming); isCall && !m.wentOn.Load() {
			all = append(all, m)
		}
	}
	return all
}

// rest ends the run if no entry waits, and reports whether it has.
func (q *queue) rest() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.isRunning = q.head != nil
	return !q.isRunning
}

// A run is the turns.Job that runs the queue of an object, on goroutines of the loop of one vat.
type run binding

// Run implements turns.Job.
func (job *run) Run(r *turns.Reader) {
	q, start := &job.queue, time.Now()
	var began time.Duration // since start, which is cheaper to get than a time
	for n := 0; ; n++ {
		if r != nil && n == maxShort {
			job.e.Loop.Start(job, false)
			return
		}
		x := q.next()
		if x == nil {
			return
		}
		r.Begin()
		q.reader.Store(r)
		if m, isCall := x.work.(*Incoming); isCall {
			m.turnAt.Store(stampOf(start.UnixNano() + int64(began)))
		}
		q.latest.Store(x)
		q.begun.Add(1)
		answer, isNext := x.work.run()
		q.latest.CompareAndSwap(x, nil)
		if isNext {
			q.reader.Store(nil)
			mean, ended := q.took.Load(), time.Since(start)
			q.took.Store(mean + (int64(min(ended-began, longestMethod))-mean)/8)
			began = ended
		}
		if !job.finish(x, answer, r) {
			r = nil
		}
		if !isNext {
			return
		}
		if r == nil {
			began = time.Since(start) // finish has written the results. If that counted, the methods would never seem short again.
		}
	}
}

// finish hands the answer of x to its vat, and ends the step of r. Only results for peers of the reader's vat wait for those of later calls.
func (job *run) finish(x *entry, answer turns.Event, r *turns.Reader) (isReading bool) {
	if answer == nil {
		return r.End()
	}
	if e := x.binding.e; e != job.e || x.work.(*Incoming).call.From == nil {
		e.Loop.Do(answer)
		return r.End()
	}
	if r == nil {
		job.e.Loop.Do(answer)
	} else {
		r.Defer(answer)
	}
	isReading = r.End()
	// End the context before the next method, but after queuing the answer: earlier, it would cancel calls whose references are in the results.
	x.work.(*Incoming).End()
	return isReading
}

// next returns the next entry. If there is none, it returns nil, and ends the run.
func (q *queue) next() *entry {
	for {
		x, spent := q.pop()
		if spent == nil {
			return x
		}
		spent.left()
	}
}

// pop is like next. If the first entry is a batch whose messages have all begun, it removes and returns that instead.
func (q *queue) pop() (x *entry, spent *batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if x = q.head; x == nil {
		q.isRunning = false
		return nil, nil
	}
	all, isBatch := x.work.(*batch)
	if isBatch {
		if message := all.takeLocked(q); message != nil {
			return message, nil
		}
	}
	q.removeLocked(x)
	return x, all
}

// length returns the number of waiting entries.
func (q *queue) length() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return int(q.waiting)
}

// Do implements actors.Queue.
func (b *binding) Do(f func()) {
	if t := b.enqueue(&entry{binding: b, work: function(f)}); t != nil {
		t.Do()
	}
}

// DoNext runs f before the queued calls.
func (b *binding) DoNext(f func()) {
	q := &b.queue
	q.mu.Lock()
	if q.head != nil {
		if all, isBatch := q.head.work.(*batch); isBatch {
			all.yields.Store(true)
		}
	}
	q.insertLocked(&entry{binding: b, work: function(f)}, nil, q.head)
	mustRun := b.claimLocked()
	q.mu.Unlock()
	if mustRun {
		(*startRun)(b).Do()
	}
}
