package engine

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/core/mailbox"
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
	// LogArgs describes that method for the log, or returns nil if it is there already.
	LogArgs() []any
	// Age returns how long that method has had the turn, or 0 if that is unknown.
	Age() time.Duration
	// End is called after the last look. If isKept is true, the queue passes the watch to the next one.
	End(_ *busyWatch, isKept bool)
	// BreakDeadlocks is called when one method has kept calls waiting since the previous look. It may block.
	BreakDeadlocks(*busyWatch)
}

// A busyWatch looks at a Queue as long as calls wait there. Callers with short deadlines may all have left between two looks, so
// it judges a method by its age, and not by how long the watch has lasted.
type busyWatch struct {
	q    busyQueue
	warn func(msg string, args ...any)
	rank uint64 // see deadlock.Queue

	mu         sync.Mutex // guards the fields below
	timer      *time.Timer
	begun      uint32    // how many methods had begun at the last look
	since      time.Time // when that was seen first
	isReported bool
	isOver     bool
	cycle      string // the latest one that was logged since then
}

// watchBusy watches q, where a call waits. begun is from q.Look. warn is called once for each method that has run for busyWarnAfter
// and keeps others waiting. last is the previous watch of q, or nil.
func watchBusy(q busyQueue, begun uint32, warn func(string, ...any), last *busyWatch) *busyWatch {
	w := &busyWatch{q: q, warn: warn, rank: rand.Uint64() | 1, begun: begun, since: time.Now(), isReported: last.hasReported(begun)}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(busyPollInterval, w.look)
	return w
}

// hasReported reports whether the method with the number begun is in the log. w may be nil.
func (w *busyWatch) hasReported(begun uint32) bool {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.isReported && w.begun == begun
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
	} else {
		w.q.End(w, false)
	}
}

func (w *busyWatch) look() {
	begun, waits := w.q.Look()
	isStuck, isOverdue := w.record(begun, waits, w.q.Age())
	if isOverdue {
		if object, _, holdup := w.q.Latest(); holdup != "" {
			w.warn("calls on an object wait", "object", object, "reason", holdup, "for", busyWarnAfter)
		} else if args := w.q.LogArgs(); args != nil {
			w.warn("a method keeps the other calls on its object waiting: it must call Go before it does what takes long", args...)
		}
	}
	if !waits {
		w.q.End(w, w.hasReported(begun))
		return
	}
	w.lookLater()
	if isStuck {
		w.q.BreakDeadlocks(w)
	}
}

// record records the result of a look. isStuck is true if no method has begun since the previous one. isOverdue is true
// once for each method that has run for busyWarnAfter, and has kept others waiting since the previous look.
func (w *busyWatch) record(begun uint32, waits bool, age time.Duration) (isStuck, isOverdue bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isOver = !waits
	if begun != w.begun {
		w.begun, w.since, w.isReported, w.cycle = begun, time.Now(), false, ""
		return false, false
	}
	isOverdue = !w.isReported && (age >= busyWarnAfter || waits && time.Since(w.since) >= busyWarnAfter)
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

// Waited returns how long the latest method has kept calls waiting. begun is how many methods have begun. w may be nil.
func (w *busyWatch) Waited(begun uint32) (_ time.Duration, waits bool) {
	if w == nil {
		return 0, false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isOver || begun != w.begun {
		return 0, false
	}
	return time.Since(w.since), true
}

// Text says what the calls wait for, or "" if that hasn't run for long. w may be nil.
func (w *busyWatch) Text(begun uint32) string {
	waited, waits := w.Waited(begun)
	if !waits {
		return ""
	}
	age := max(waited, w.q.Age()).Truncate(time.Second)
	if age == 0 {
		return ""
	}
	object, method, _ := w.q.Latest()
	return fmt.Sprintf("%s has run %s for %v without a call of Go", object, method, age)
}

// busyObject implements busyQueue for an object.
type busyObject binding

// A watchdog holds an object's busyWatch while calls wait in its mailbox. One that has reported a method stays until the next one.
type watchdog struct{ latest atomic.Pointer[busyWatch] }

func (d *watchdog) start(b *binding) {
	d.latest.Store(watchBusy((*busyObject)(b), b.box.Counts().Begun, b.e.warnBusy, d.latest.Load()))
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
	if begun, waits = b.box.Look(); !waits && b.pool().unassigned() != nil { // That call has left the queue.
		waits = b.box.Watch() == mailbox.MustWatch
	}
	if p := b.pool(); p != nil && !waits {
		p.caughtUp()
	}
	b.e.detector.setBlocked((*binding)(b), waits)
	return begun, waits
}

func (b *busyObject) End(w *busyWatch, isKept bool) {
	if !isKept {
		b.watch.latest.CompareAndSwap(w, nil)
	}
}

func (b *busyObject) Age() time.Duration {
	if m := b.holder(); m != nil {
		return Active{m, (*binding)(b)}.Age(time.Now())
	}
	return 0
}

func (b *busyObject) Latest() (object, method, holdup string) {
	method = "a method"
	if m := b.holder(); m != nil {
		called := m.method()
		method = called.String()
	}
	return b.Name(), method, b.Holdup()
}

func (b *busyObject) LogArgs() []any {
	a := Active{b.holder(), (*binding)(b)}
	switch {
	case a.m == nil:
		return []any{"object", b.Name(), "method", "a method", "for", busyWarnAfter}
	case !b.e.slowMethods.claim(a):
		return nil
	}
	return a.logArgs()
}

// Blocked implements host.Queue.
func (b *binding) Blocked() time.Duration {
	waited, _ := b.watch.latest.Load().Waited(b.box.Counts().Begun)
	return waited.Truncate(time.Second)
}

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
