package sim

import (
	"context"
	"flag"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
)

var tuning struct {
	sync.Mutex
	runs        int  // that are in progress
	gcPercent   int  // the value to restore
	isProfiling bool // see countWakeups
}

// tuneRuntime changes settings of the whole program, until all simulations have called restore.
//
// It raises GOGC. A simulation has a small heap but allocates a lot, so it runs in a third less time with fewer garbage collections.
func tuneRuntime() (restore func()) {
	tuning.Lock()
	defer tuning.Unlock()
	if tuning.runs++; tuning.runs == 1 {
		if tuning.gcPercent = debug.SetGCPercent(400); tuning.gcPercent != 100 || os.Getenv("GOGC") != "" {
			debug.SetGCPercent(tuning.gcPercent) // The user has chosen it.
		}
	}
	return func() {
		tuning.Lock()
		defer tuning.Unlock()
		if tuning.runs--; tuning.runs == 0 {
			debug.SetGCPercent(tuning.gcPercent)
			if tuning.isProfiling {
				tuning.isProfiling = false
				runtime.SetBlockProfileRate(0)
			}
		}
	}
}

// startBlockProfile turns the block profile on until all simulations have ended, unless go test has done so.
func startBlockProfile() {
	tuning.Lock()
	defer tuning.Unlock()
	if f := flag.Lookup("test.blockprofile"); f == nil || f.Value.String() == "" {
		tuning.isProfiling = true
		runtime.SetBlockProfileRate(1)
	}
}

// collectGarbage stands in for the collections that vats force in real time, so that forgotten references are released.
// The pauses grow, to keep long sleeps cheap.
func collectGarbage(ctx context.Context) {
	finalizers := []metrics.Sample{{Name: "/gc/finalizers/queued:finalizers"}, {Name: "/gc/finalizers/executed:finalizers"}}
	for began := time.Now(); clock.Sleep(ctx, max(20*time.Second, time.Since(began)/10)); {
		runtime.GC()
		for range 10_000 { // Finalizers run outside of the bubble, so the clock wouldn't wait for them.
			if metrics.Read(finalizers); finalizers[0].Value.Uint64() == finalizers[1].Value.Uint64() {
				break
			}
			runtime.Gosched()
		}
	}
}
