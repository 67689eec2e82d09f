package busy

import (
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// tooLong is how long a method may keep others waiting before it is reported.
const tooLong = 5 * time.Second

// often is how often a Watch looks. It is also how long a method must keep others waiting before Text reports it.
const often = time.Second

// A Queue has calls that run one after the other.
type Queue interface {
	// Look returns how many methods have begun so far, and whether calls wait for the latest one. If none do, the Watch ends, and the
	// next call that has to wait needs a new Watch.
	Look() (begun uint32, waits bool)
	// Latest returns the names of the object and of the method that has begun last.
	Latest() (object, method string)
}

// A Watch looks at a Queue as long as calls wait there.
type Watch struct {
	q   Queue
	log *slog.Logger

	mu         sync.Mutex // guards the fields below
	begun      uint32     // how many methods had begun at the last look
	since      time.Time  // when that was seen first
	isReported bool
}

// Start watches q, where a call waits. begun is from q.Look. log gets one warning for each method that keeps others waiting for
// tooLong.
func Start(q Queue, begun uint32, log *slog.Logger) *Watch {
	w := &Watch{q: q, log: log, begun: begun, since: time.Now()}
	time.AfterFunc(often, w.look)
	return w
}

func (w *Watch) look() {
	begun, waits := w.q.Look()
	if !waits {
		return
	}
	if w.isOverdue(begun) {
		object, method := w.q.Latest()
		w.log.Warn("a method keeps the other calls on its object waiting: it must call Go before it does what takes long",
			"object", object, "method", method, "for", tooLong)
	}
	time.AfterFunc(often, w.look)
}

// isOverdue records the result of a look. It reports true once for each method that keeps others waiting for tooLong.
func (w *Watch) isOverdue(begun uint32) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if begun != w.begun {
		w.begun, w.since, w.isReported = begun, time.Now(), false
	}
	if w.isReported || time.Since(w.since) < tooLong {
		return false
	}
	w.isReported = true
	return true
}

// Waited returns how long the latest method has kept calls waiting, in whole looks. begun is how many methods have begun. w may be nil.
func (w *Watch) Waited(begun uint32) time.Duration {
	if w == nil {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if begun != w.begun {
		return 0
	}
	return time.Since(w.since).Truncate(often)
}

// Text says what the calls wait for, or "" if none has to wait for long. w may be nil.
func (w *Watch) Text(begun uint32) string {
	waited := w.Waited(begun)
	if waited == 0 {
		return ""
	}
	object, method := w.q.Latest()
	return fmt.Sprintf("%s has run %s for %v without a call of Go", object, method, waited)
}
