package turns

import (
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/runners"
)

// An Event is handled in one turn. It must not block, and must not call into the loop.
type Event interface{ Handle() }

// A Failer is an event that something waits for, such as a caller. If its turn panics, Fail is called
// in another turn, to end the wait.
type Failer interface {
	Event
	Fail(err error)
}

// A Task is work that a turn leaves for later. It may block, and may call into the loop.
type Task interface{ Do() }

// Tasks is a list of tasks, which are done in their order.
type Tasks []Task

// A Func is a function that serves as an event or as a task. Frequent events have types of their
// own, which need less memory.
type Func func()

func (f Func) Handle() { f() }
func (f Func) Do()     { f() }

// An Attempt is a Failer made of two functions.
type Attempt struct {
	Try    func()
	GiveUp func(err error)
}

func (a *Attempt) Handle()        { a.Try() }
func (a *Attempt) Fail(err error) { a.GiveUp(err) }

// maxRounds is how often a goroutine looks for new events before another one takes over. Otherwise,
// a caller that adds one event to a busy vat could handle the events of others forever.
const maxRounds = 8

// A Scheduler is a simulated network that decides which vat runs next: see Loop.Schedule.
type Scheduler interface{ Schedule(run func()) }

// A Loop runs the turns of one vat.
type Loop struct {
	// Schedule, if not nil, is called when there are events to handle, and must call run sooner or
	// later. So a simulation can decide which vat runs next. It is set before the first event.
	Schedule func(run func())

	// Limit is how many events may wait before IsFull reports true. It is set before the first event.
	Limit int
	full  atomic.Bool

	// turn handles an event, and recovers if that panics.
	turn func(Event)
	// collect appends the tasks that turns have left since its last call. It runs between turns, so
	// it must not block.
	collect func(tasks Tasks) Tasks
	runners runners.Pool
	resume  func() // l.run, made once
	jobs    jobs
	woken   atomic.Int32 // see Woke

	mu      sync.Mutex
	queue   []Event
	parked  int  // of the events in queue; they don't count for Limit, because the garbage collector adds them
	running bool // a goroutine handles events

	spare []Event // memory for queue. It belongs to the goroutine that handles events
}

// New returns an idle loop.
func New(turn func(Event), collect func(Tasks) Tasks) *Loop {
	l := &Loop{turn: turn, collect: collect}
	l.resume, l.jobs.loop = l.run, l
	return l
}

// Do adds e to the queue. If no other goroutine handles events, Do handles all events until the queue
// is empty, up to a bound.
func (l *Loop) Do(e Event) {
	if l.Schedule != nil {
		l.Post(e)
	} else if l.Add(e) {
		l.run()
	}
}

// RunAdded handles events as Do does.
func (l *Loop) RunAdded() { l.run() }

// Run runs f in a turn, and waits for it.
func (l *Loop) Run(f func()) {
	done := make(chan struct{})
	l.Do(Func(func() {
		defer close(done)
		f()
	}))
	<-done
}

// IsFull reports whether too many events wait. Local callers check it before each call, because
// nothing else bounds the number of their events.
func (l *Loop) IsFull() bool { return l.full.Load() }

// Post adds e to the queue. A goroutine of the loop handles it, so the caller may hold locks.
func (l *Loop) Post(e Event) {
	if l.Add(e) {
		l.continueLater()
	}
}

// Park adds e to the queue, where it waits for the next event. It wakes no goroutine, and starts no timer.
func (l *Loop) Park(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue = append(l.queue, e)
	l.parked++
}

// continueLater leaves the waiting events to another goroutine.
func (l *Loop) continueLater() {
	if l.Schedule != nil {
		l.Schedule(l.resume)
		return
	}
	l.runners.Go(l.resume)
}

// Add adds e to the queue. If it returns true, nobody handles events, and the caller must call RunAdded.
func (l *Loop) Add(e Event) (isIdle bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.appendLocked(e)
	return l.claimLocked()
}

func (l *Loop) appendLocked(e Event) {
	l.queue = append(l.queue, e)
	if l.Limit > 0 && len(l.queue)-l.parked >= l.Limit {
		l.full.Store(true)
	}
}

// claim reports whether the caller has to handle the events that wait, because nobody else does.
func (l *Loop) claim() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.claimLocked()
}

func (l *Loop) claimLocked() bool {
	if l.running || len(l.queue) == 0 {
		return false
	}
	l.running = true
	return true
}

// run handles events until there are none, and does the tasks that they leave.
func (l *Loop) run() {
	memory := spareTasks.Get().(*Tasks)
	tasks := (*memory)[:0]
	defer func() {
		for _, t := range tasks {
			t.Do()
		}
		clear(tasks)
		*memory = tasks
		spareTasks.Put(memory)
	}()
	for range maxRounds {
		batch := l.next()
		if batch == nil {
			return
		}
		for _, e := range batch {
			l.turn(e)
		}
		tasks = l.collect(tasks)
		clear(batch)
		l.spare = batch[:0]
	}
	l.continueLater()
}

// spareTasks has memory for tasks. Other goroutines may run the loop while tasks are done.
var spareTasks = sync.Pool{New: func() any { return new(Tasks) }}

// next returns the events that wait, or ends the run and returns nil.
func (l *Loop) next() []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		l.running = false
		return nil
	}
	l.parked = 0
	batch := l.queue
	l.queue = l.spare
	if l.full.Load() {
		l.full.Store(false)
	}
	return batch
}

// Close ends the idle goroutines of the loop. Later events are still handled.
func (l *Loop) Close() { l.runners.End() }
