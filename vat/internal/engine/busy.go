package engine

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/mailbox"
)

// busyWarnAfter is how long a method may keep others waiting before it is reported.
const busyWarnAfter = 5 * time.Second

// busyPollInterval is how often a busyWatch looks. A deadlock is found at the first or second look.
const busyPollInterval = 500 * time.Millisecond

// A busyQueue has calls that run one after the other.
type busyQueue interface {
	// Look returns how many methods have begun so far, and whether calls wait for the latest one. If none do, the Watch ends, and the
	// next call that has to wait needs a new Watch.
	Look() (begun uint32, waits bool)
	// Latest returns the names of the object and of the method that has the turn. If that method has not begun, holdup says
	// what it waits for.
	Latest() (object, method, holdup string)
	// BreakDeadlocks is called when one method has kept calls waiting since the previous look. It may block.
	BreakDeadlocks(*busyWatch)
}

// A busyWatch looks at a Queue as long as calls wait there.
type busyWatch struct {
	q    busyQueue
	warn func(msg string, args ...any)
	rank uint64 // see deadlock.Queue

	mu         sync.Mutex // guards the fields below
	timer      *time.Timer
	begun      uint32    // how many methods had begun at the last look
	since      time.Time // when that was seen first
	isReported bool
	cycle      string // the latest one that was logged since then
}

// watchBusy watches q, where a call waits. begun is from q.Look. warn is called once for each method that keeps others
// waiting for busyWarnAfter.
func watchBusy(q busyQueue, begun uint32, warn func(string, ...any)) *busyWatch {
	w := &busyWatch{q: q, warn: warn, rank: rand.Uint64() | 1, begun: begun, since: time.Now()}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(busyPollInterval, w.look)
	return w
}

func (w *busyWatch) lookLater() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Reset(busyPollInterval)
}

// endEarly ends w now if no call waits, because its timer would keep a released object in memory. w may be nil.
func (w *busyWatch) endEarly() {
	if w == nil {
		return
	}
	w.mu.Lock()
	isStopped := w.timer.Stop()
	w.mu.Unlock()
	if !isStopped {
		return
	}
	if _, waits := w.q.Look(); waits {
		w.lookLater()
	}
}

func (w *busyWatch) look() {
	begun, waits := w.q.Look()
	if !waits {
		return
	}
	isStuck, isOverdue := w.record(begun)
	if isOverdue {
		if object, method, holdup := w.q.Latest(); holdup != "" {
			w.warn("calls on an object wait", "object", object, "reason", holdup, "for", busyWarnAfter)
		} else {
			w.warn("a method keeps the other calls on its object waiting: it must call Go before it does what takes long",
				"object", object, "method", method, "for", busyWarnAfter)
		}
	}
	w.lookLater()
	if isStuck {
		w.q.BreakDeadlocks(w)
	}
}

// record records the result of a look. isStuck is true if no method has begun since the previous one. isOverdue is true
// once for each method that keeps others waiting for busyWarnAfter.
func (w *busyWatch) record(begun uint32) (isStuck, isOverdue bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if begun != w.begun {
		w.begun, w.since, w.isReported, w.cycle = begun, time.Now(), false, ""
		return false, false
	}
	isOverdue = !w.isReported && time.Since(w.since) >= busyWarnAfter
	w.isReported = w.isReported || isOverdue
	return true, isOverdue
}

// recordCycle reports whether a cycle through the latest method is news.
func (w *busyWatch) recordCycle(cycle string) (isNew bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	isNew, w.cycle = cycle != w.cycle, cycle
	return isNew
}

// Waited returns how long the latest method has kept calls waiting, in whole seconds. begun is how many methods have begun. w may be nil.
func (w *busyWatch) Waited(begun uint32) time.Duration {
	if w == nil {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if begun != w.begun {
		return 0
	}
	return time.Since(w.since).Truncate(time.Second)
}

// Text says what the calls wait for, or "" if none has to wait for long. w may be nil.
func (w *busyWatch) Text(begun uint32) string {
	waited := w.Waited(begun)
	if waited == 0 {
		return ""
	}
	object, method, _ := w.q.Latest()
	return fmt.Sprintf("%s has run %s for %v without a call of Go", object, method, waited)
}

// busyObject implements busyQueue for an object.
type busyObject binding

// A watchdog holds an object's busyWatch while calls wait in its mailbox.
type watchdog struct{ latest atomic.Pointer[busyWatch] }

func (d *watchdog) start(b *binding) {
	d.latest.Store(watchBusy((*busyObject)(b), b.box.Counts().Begun, b.e.warnBusy))
}

func (d *watchdog) endEarly() { d.latest.Load().endEarly() }

func (d *watchdog) describe(begun uint32) string { return d.latest.Load().Text(begun) }

const maxBusyWarnings = 10 // warnings about blocked objects per vat and minute; beyond: the next warning counts them

// warnBusy logs within a limit, because one cause can block thousands of objects.
func (e *Engine) warnBusy(msg string, args ...any) {
	if args, ok := e.busyLog.Allow(maxBusyWarnings, time.Minute, args...); ok {
		e.Logger.Warn(msg, args...)
	}
}

func (b *busyObject) Look() (begun uint32, waits bool) {
	w := b.watch.latest.Load()
	if begun, waits = b.box.Look(); !waits && b.pool().unassigned() != nil { // That call has left the queue.
		waits = b.box.Watch() == mailbox.MustWatch
	}
	if !waits {
		b.watch.latest.CompareAndSwap(w, nil)
		if p := b.pool(); p != nil {
			p.caughtUp()
		}
	}
	b.e.detector.setBlocked((*binding)(b), waits)
	return begun, waits
}

func (b *busyObject) Latest() (object, method, holdup string) {
	method = "a method"
	if m := b.holder(); m != nil {
		called := m.method()
		method = called.String()
	}
	return b.Name(), method, b.Holdup()
}

// Blocked implements actors.Queue.
func (b *binding) Blocked() time.Duration { return b.watch.latest.Load().Waited(b.box.Counts().Begun) }

// setBlocked records whether a method of b keeps calls waiting.
func (d *detector) setBlocked(b *binding, isBlocked bool) {
	if !b.isPlain() {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if isBlocked {
		d.blocked[b] = struct{}{}
	} else {
		delete(d.blocked, b)
	}
}
