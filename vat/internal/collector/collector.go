package collector

import (
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"time"
)

// A collector forces garbage collections, so that forgotten references are released.
//
// Go collects when the heap has grown, or after two minutes. That suits memory, but a reference of a few bytes keeps an object alive in
// another program, and takes an entry in the bounded tables of two vats. So the collector starts a collection:
//   - soon after new references were made, because an idle program makes no garbage. A pause follows, which bounds the cost.
//   - at once when the number of references has doubled, because a program with a large heap would fill the tables first.
//
// The garbage collector belongs to the process, so all vats share one collector.
type collector struct {
	gc    func()               // runs a collection
	cpu   func() time.Duration // returns the CPU time of all collections so far, on all cores
	delay time.Duration        // from a new reference to its collection
	share time.Duration        // the pause after such a collection is this many times its CPU time

	isOff  atomic.Bool
	held   atomic.Int64 // references that were not released yet
	seen   atomic.Int64 // those that the latest collection has left
	hasNew atomic.Bool  // there are references that no collection has seen yet

	isScheduled atomic.Bool // a delayed collection is due, runs, or pauses
	isUrgent    atomic.Bool // one that was started at once runs
}

const alwaysHeld = 16 << 10 // references that may be held without a collection at once

var forced = collector{gc: runtime.GC, cpu: collectionTime, delay: 5 * time.Second, share: 100}

func collectionTime() time.Duration {
	sample := []metrics.Sample{{Name: "/cpu/classes/gc/total:cpu-seconds"}}
	metrics.Read(sample)
	return time.Duration(sample[0].Value.Float64() * float64(time.Second))
}

// SetForcedGC implements vat.SetForcedGC.
func SetForcedGC(enabled bool) { forced.isOff.Store(!enabled) }

func (c *collector) hold() {
	c.held.Add(1)
	if (!c.hasNew.Load() || c.isCrowded()) && !InBubble() { // where a timer would run on fake time
		c.schedule()
	}
}

func (c *collector) isCrowded() bool { return c.held.Load() > max(alwaysHeld, 2*c.seen.Load()) }

// schedule sees to it that a collection follows a new reference, which held counts already.
func (c *collector) schedule() {
	if c.isOff.Load() {
		return
	}
	if !c.hasNew.Load() { // A load is cheaper than a store.
		c.hasNew.Store(true)
	}
	if c.isCrowded() && c.isUrgent.CompareAndSwap(false, true) {
		go c.collect()
	} else if c.isScheduled.CompareAndSwap(false, true) {
		time.AfterFunc(c.delay, c.collectAndPause)
	}
}

// collectAndPause is a delayed collection. References that are made during the pause wait for the next one.
func (c *collector) collectAndPause() {
	c.hasNew.Store(false)
	began, before := time.Now(), c.cpu()
	c.collect()
	time.AfterFunc(c.share*max(time.Since(began), c.cpu()-before), func() {
		c.isScheduled.Store(false)
		if c.hasNew.Load() {
			c.schedule()
		}
	})
}

func (c *collector) collect() {
	if !c.isOff.Load() {
		c.gc()
		c.gc() // During this one, most finalizers of the first run.
	}
	c.seen.Store(c.held.Load())
	c.isUrgent.Store(false)
}

// InBubble reports whether the goroutine runs in a synctest bubble. Nothing outside of a bubble may use its channels.
func InBubble() bool { return isFake(time.Now()) }

// isFake reports whether now comes from a bubble's clock, which has no monotonic reading. The date proves nothing: a
// device without a battery boots in 1970 or 2000.
func isFake(now time.Time) bool { return now == now.Round(0) }

// Hold counts a new reference, and sees to it that a collection follows.
func Hold() { forced.hold() }

// Release counts a reference less.
func Release() { forced.held.Add(-1) }

// Suspect schedules a collection, because some references may have become garbage.
func Suspect() {
	if !forced.hasNew.Load() && !InBubble() {
		forced.schedule()
	}
}
