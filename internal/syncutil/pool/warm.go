package pool

import (
	"sync"
	"sync/atomic"
	"time"
)

// A Job is work for GoWarm.
type Job interface{ Do() }

// warmTime is how often a goroutine of GoWarm looks whether it is still needed.
const warmTime = 20 * time.Millisecond

// A warm is a goroutine whose stack has grown already.
type warm struct {
	jobs   chan Job
	state  atomic.Int32
	expiry *time.Timer
}

// The states of a warm.
const (
	working int32 = iota
	idle
	stale // It was idle at the last look.
	retired
)

// idleWarms may drop a goroutine, which then retires like any other that gets no work.
var idleWarms sync.Pool

// GoWarm runs job on another goroutine. Unlike Runners, it takes no lock, and its goroutines end by themselves soon after
// their last job. All callers share them, so don't call it in a synctest bubble.
func GoWarm(job Job) {
	for {
		w, ok := idleWarms.Get().(*warm)
		if !ok {
			w = &warm{jobs: make(chan Job, 1)}
			go w.run(job)
			return
		}
		if w.state.CompareAndSwap(idle, working) || w.state.CompareAndSwap(stale, working) {
			w.jobs <- job
			return
		}
	}
}

func (w *warm) run(job Job) {
	w.expiry = time.AfterFunc(time.Hour, w.look)
	w.expiry.Reset(warmTime)     // only now, because look uses the field
	defer w.state.Store(retired) // also if a job calls runtime.Goexit
	for more := true; more; job, more = <-w.jobs {
		job.Do()
		job = nil
		if !w.state.CompareAndSwap(working, idle) {
			return
		}
		idleWarms.Put(w)
	}
}

// look retires w if it has been idle since the previous look. If w is working, it retires after that job, so that blocked
// jobs keep no timer going. A new goroutine every warmTime costs nothing to speak of.
func (w *warm) look() {
	switch {
	case w.state.CompareAndSwap(stale, retired):
		close(w.jobs)
	case w.state.CompareAndSwap(idle, stale):
		w.expiry.Reset(warmTime)
	case !w.state.CompareAndSwap(working, retired) && w.state.Load() != retired: // It has just become idle.
		w.expiry.Reset(warmTime)
	}
}
