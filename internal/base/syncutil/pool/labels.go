package pool

import (
	"context"
	"runtime/pprof"

	"github.com/vatwork/vatwork/internal/base/goroutine"
)

// ClearLabels removes the profiler labels that the calling goroutine has inherited. A goroutine that serves many requests
// calls it first. Otherwise a profile would charge all its work to the request that happened to start it.
func ClearLabels() { pprof.SetGoroutineLabels(context.Background()) }

// Recycle prepares the calling goroutine for other work, after it has run the program's code. It reports false if that code has left
// the goroutine locked to its thread, whose state it may have changed. The goroutine must end then, which ends the thread, too.
func Recycle() (isUsable bool) {
	ClearLabels()
	return !goroutine.IsLockedToThread()
}
