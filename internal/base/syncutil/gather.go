package syncutil

import "runtime"

const maxYields = 8

// Gather lets other goroutines run for as long as they add to a batch, whose size count returns. On a busy processor that makes
// batches larger, and on an idle one it takes no time.
func Gather(count func() int) {
	for yields, before, now := 0, 0, count(); now > before && yields < maxYields; yields++ {
		runtime.Gosched()
		before, now = now, count()
	}
}
