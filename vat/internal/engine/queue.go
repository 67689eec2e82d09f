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

	mu         sync.Mutex // guards what follows
	head, tail *entry     // those that wait, linked by next
	waiting    int32      // their number
	isRunning  bool       // a goroutine runs the entries, or is about to
	watched    *busyWatch
}

// An entry of a queue is an *Incoming, or a function of the object's actor.
type entry struct {
	binding *binding
	work    work
	next    *entry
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

// add adds x. If no goroutine runs the entries of q, it returns the task to run them.
func (q *queue) add(x *entry) turns.Task {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.head == nil {
		q.head = x
	} else {
		q.tail.next = x
	}
	q.tail = x
	q.waiting++
	if q.isRunning {
		if q.watched == nil {
			q.watched = watchBusy((*busyObject)(x.binding), q.begun.Load(), x.binding.e.Logger)
		}
		return nil
	}
	q.isRunning = true
	return (*startRun)(x.binding)
}

// startRun is the task that runs the queue of an object.
type startRun binding

func (s *startRun) Do() {
	s.e.Loop.Start((*run)(s), s.queue.took.Load() < int64(shortMethod))
}

// goOn runs the next entries when a method has called Go. That method is likely to take long.
func (b *binding) goOn() {
	if r := b.queue.reader.Load(); r != nil {
		r.Leave()
	}
	if !b.queue.rest() {
		b.e.Loop.Start((*run)(b), false)
	}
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
	q.mu.Lock()
	defer q.mu.Unlock()
	x := q.head
	if x == nil {
		q.isRunning = false
		return nil
	}
	if q.head, x.next = x.next, nil; q.head == nil {
		q.tail = nil // Otherwise the queue would keep the memory of the call for as long as the object lives.
	}
	q.waiting--
	return x
}

// length returns the number of waiting entries.
func (q *queue) length() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return int(q.waiting)
}

// busyObject implements busy.Queue for an object.
type busyObject binding

// Look implements busy.Queue.
func (b *busyObject) Look() (begun uint32, waits bool) {
	q := &b.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.head == nil {
		q.watched = nil
	}
	return q.begun.Load(), q.head != nil
}

// Latest implements busy.Queue.
func (b *busyObject) Latest() (object, method string) {
	method = "a method"
	if x := b.queue.latest.Load(); x != nil {
		if m, isCall := x.work.(*Incoming); isCall {
			called := m.method()
			method = called.String()
		}
	}
	return b.Name(), method
}

// Busy implements host.Queue: it says which method keeps calls waiting, or "" if none does for long.
func (b *binding) Busy() string { return b.queue.watch().Text(b.queue.begun.Load()) }

// Blocked implements host.Queue.
func (b *binding) Blocked() time.Duration { return b.queue.watch().Waited(b.queue.begun.Load()) }

// watch returns the watch over the waiting calls, or nil.
func (q *queue) watch() *busyWatch {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.watched
}

// Do implements host.Queue.
func (b *binding) Do(f func()) {
	if t := b.queue.add(&entry{binding: b, work: function(f)}); t != nil {
		t.Do()
	}
}
