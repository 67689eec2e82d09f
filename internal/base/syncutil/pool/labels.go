package pool

import (
	"context"
	"runtime/pprof"
)

// ClearLabels removes the profiler labels that the calling goroutine has inherited. A goroutine that serves many requests
// calls it first. Otherwise a profile would charge all its work to the request that happened to start it.
func ClearLabels() { pprof.SetGoroutineLabels(context.Background()) }
