package clock

import (
	"math/rand/v2"
	"sync/atomic"
	"time"
)

var (
	stampedFrom = time.Now()
	firstStamp  = 1<<61 + rand.N[time.Duration](1<<60) // so that another process's stamps are never taken for these
	suspended   atomic.Int64                           // how far the time of day has ever been ahead of the monotonic clock
)

// Stamp reads a clock of this process that never goes back or stands still. It has no relation to the clocks of other processes.
// The monotonic clock stops while a machine is suspended, so Stamp also follows forward steps of the time of day.
func Stamp() time.Duration {
	now := time.Now()
	elapsed := now.Sub(stampedFrom)
	ahead := int64(now.Round(0).Sub(stampedFrom.Round(0)) - elapsed)
	for {
		if most := suspended.Load(); ahead <= most || suspended.CompareAndSwap(most, ahead) {
			return firstStamp + elapsed + time.Duration(max(ahead, most))
		}
	}
}
