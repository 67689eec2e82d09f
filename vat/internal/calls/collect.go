package calls

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/vat/internal/engine"
)

// A reference takes little memory here, but it keeps an object alive in another program, and takes up an entry in the bounded tables
// of two vats. So programs with references need more collections than their memory use causes:
//   - soon after new references were made, because an idle program makes no garbage
//   - at once when the number of references has doubled, because a large heap is collected rarely.
const alwaysHeld = 16 << 10 // references that may be held without a collection

var (
	collectAfter               = 5 * time.Second // less in tests
	maxShare     time.Duration = 100             // collections take at most a hundredth of one processor's time; more in tests

	held, enough atomic.Int64 // references not released yet, and the number that starts a collection at once
	hasNew       atomic.Bool  // there are references that no collection has seen yet
	isCollecting atomic.Bool  // a collection is due, running, or just over
	isUrgent     atomic.Bool
)

func init() { enough.Store(alwaysHeld) }

// countReference counts a new reference, and schedules a collection.
func countReference() {
	isMany := held.Add(1) > enough.Load()
	if engine.InBubble() { // where a timer would run on fake time
		return
	}
	if !hasNew.Load() {
		hasNew.Store(true)
	}
	if isMany && isUrgent.CompareAndSwap(false, true) {
		go collect()
	} else {
		collectSoon()
	}
}

// collectSoon schedules a collection of new references, unless one is due. References made during the pause after a collection
// wait for the next one.
func collectSoon() {
	if !isCollecting.CompareAndSwap(false, true) {
		return
	}
	time.AfterFunc(collectAfter, func() {
		hasNew.Store(false)
		pause := maxShare * collect()
		time.AfterFunc(pause, func() {
			isCollecting.Store(false)
			if hasNew.Load() {
				collectSoon()
			}
		})
	})
}

// collect collects garbage, and returns how long that took.
func collect() time.Duration {
	began := time.Now()
	runtime.GC()
	runtime.GC() // During this one, most finalizers of the first run.
	enough.Store(max(alwaysHeld, 2*held.Load()))
	isUrgent.Store(false)
	return time.Since(began)
}
