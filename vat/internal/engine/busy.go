package engine

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"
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
	BreakDeadlocks(rank uint64)
}

// A busyWatch looks at a Queue as long as calls wait there.
type busyWatch struct {
	q    busyQueue
	log  *slog.Logger
	rank uint64 // random: see deadlock.go

	mu         sync.Mutex // guards the fields below
	begun      uint32     // how many methods had begun at the last look
	since      time.Time  // when that was seen first
	isReported bool
}

// watchBusy watches q, where a call waits. begun is from q.Look. log gets one warning for each method that keeps others waiting for
// tooLong.
func watchBusy(q busyQueue, begun uint32, log *slog.Logger) *busyWatch {
	w := &busyWatch{q: q, log: log, rank: rand.Uint64(), begun: begun, since: time.Now()}
	time.AfterFunc(busyPollInterval, w.look)
	return w
}

func (w *busyWatch) look() {
	begun, waits := w.q.Look()
	if !waits {
		return
	}
	isStuck, isOverdue := w.record(begun)
	if isOverdue {
		if object, method, holdup := w.q.Latest(); holdup != "" {
			w.log.Warn("calls on an object wait", "object", object, "reason", holdup, "for", busyWarnAfter)
		} else {
			w.log.Warn("a method keeps the other calls on its object waiting: it must call Go before it does what takes long",
				"object", object, "method", method, "for", busyWarnAfter)
		}
	}
	time.AfterFunc(busyPollInterval, w.look)
	if isStuck {
		w.q.BreakDeadlocks(w.rank)
	}
}

// record records the result of a look. isStuck is true if no method has begun since the previous one. isOverdue is true
// once for each method that keeps others waiting for busyWarnAfter.
func (w *busyWatch) record(begun uint32) (isStuck, isOverdue bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if begun != w.begun {
		w.begun, w.since, w.isReported = begun, time.Now(), false
		return false, false
	}
	isOverdue = !w.isReported && time.Since(w.since) >= busyWarnAfter
	w.isReported = w.isReported || isOverdue
	return true, isOverdue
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

func (b *busyObject) Look() (begun uint32, waits bool) {
	q := &b.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if waits = q.hasWaitingLocked(); !waits {
		q.watched = nil
	}
	b.e.detector.setBlocked((*binding)(b), waits)
	return q.begun.Load(), waits
}

func (b *busyObject) Latest() (object, method, holdup string) {
	method = "a method"
	if x := b.queue.latest.Load(); x != nil {
		if m, isCall := x.work.(*Incoming); isCall {
			called := m.method()
			method = called.String()
		}
	}
	return b.Name(), method, b.Holdup()
}

// Busy implements actors.Queue: it says what keeps calls waiting, or returns "" if nothing has for long.
func (b *binding) Busy() string {
	if holdup := b.Holdup(); holdup != "" {
		return holdup
	}
	return b.queue.watch().Text(b.queue.begun.Load())
}

// Blocked implements actors.Queue.
func (b *binding) Blocked() time.Duration { return b.queue.watch().Waited(b.queue.begun.Load()) }

// watch returns the watch over the waiting calls, or nil.
func (q *queue) watch() *busyWatch {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.watched
}
