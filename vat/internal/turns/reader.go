package turns

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A Job runs methods of an object, after the turn that has delivered their calls.
type Job interface {
	// Run runs the job. It calls r.Begin before each part that may block, and r.End after it. If r.End returns false, another
	// goroutine reads the connection. Run must not use r after that, and returns false.
	Run(r *Reader) bool
}

// A Reader is a goroutine that reads a connection and adds events. It also runs the short jobs that they leave, because waking
// another goroutine costs more than most jobs: without that, calls between two processes take 1.3 times as long with one caller, and
// 1.9 times with 64. If a job takes long, another goroutine continues to read.
type Reader struct {
	loop   *Loop
	readOn func()

	step        atomic.Uint64 // odd between Begin and End
	seen        uint64        // step at the last check; guarded by jobs.mu
	hasDeferred atomic.Bool   // see Finish
}

// jobs are the short jobs of a loop, and the timer that looks after its readers and its deferred events.
type jobs struct {
	loop      *Loop
	isWatched atomic.Bool // check will be called, by timer

	mu      sync.Mutex // guards what follows
	waiting []Job
	readers []*Reader // readers that will do waiting jobs before they read on
	timer   *time.Timer
	hasRead bool // a reader has entered since the last check
}

// checkEvery is how often check looks for blocked readers, and for deferred events.
const checkEvery = time.Millisecond

// NewReader returns a Reader. If Do returns false, another goroutine calls readOn, which continues to read.
func (l *Loop) NewReader(readOn func()) *Reader { return &Reader{loop: l, readOn: readOn} }

// Do is like Loop.Do, and runs short jobs afterwards. If it returns false, another goroutine reads the connection, and this one must
// end.
func (r *Reader) Do(e Event) (isReading bool) {
	if r.loop.Schedule != nil {
		r.loop.Do(e)
		return true
	}
	isIdle := r.loop.Add(e) // First, because another goroutine may soon read on, and add the next event.
	step := r.Begin()
	r.loop.jobs.enter(r)
	if isIdle {
		r.loop.run() // the tasks may block
	}
	return r.End(step) && r.doJobs()
}

// enter adds r to the readers that do short jobs, and starts the timer of check.
func (j *jobs) enter(r *Reader) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.readers, j.hasRead = append(j.readers, r), true
	j.watchLocked()
}

// watch starts the timer of check, unless it runs.
func (j *jobs) watch() {
	if !j.isWatched.Load() {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.watchLocked()
	}
}

func (j *jobs) watchLocked() {
	if j.isWatched.Load() {
		return
	}
	j.isWatched.Store(true)
	if j.timer == nil {
		j.timer = time.AfterFunc(checkEvery, j.check)
	} else {
		j.timer.Reset(checkEvery)
	}
}

// doJobs runs the waiting jobs. It returns false if another goroutine reads the connection.
func (r *Reader) doJobs() (isReading bool) {
	for {
		job := r.loop.jobs.next(r)
		if job == nil {
			return true
		}
		if !job.Run(r) {
			return false
		}
	}
}

// next returns a job for r. If there is none, it removes r from the readers, and returns nil.
func (j *jobs) next(r *Reader) Job {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.waiting) == 0 {
		if r.hasDeferred.Swap(false) {
			return (*settling)(j.loop)
		}
		i := slices.Index(j.readers, r)
		j.readers = slices.Delete(j.readers, i, i+1)
		return nil
	}
	job := j.waiting[0]
	j.waiting = slices.Delete(j.waiting, 0, 1)
	return job
}

// Start runs a job on another goroutine: on a reader if the job is short and there is one.
func (l *Loop) Start(job Job, isShort bool) {
	if isShort && l.jobs.add(job) {
		return
	}
	l.runners.Go(func() { job.Run(nil) })
}

// add leaves a job to the readers. It returns false if there are none.
func (j *jobs) add(job Job) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.readers) == 0 {
		return false
	}
	j.waiting = append(j.waiting, job)
	return true
}

// Begin is called before a part of a job that may block.
func (r *Reader) Begin() (step uint64) {
	if r == nil {
		return 0
	}
	return r.step.Add(1)
}

// End ends the part of a job that Begin began. step is the result of Begin. End returns false if another goroutine reads the connection now.
func (r *Reader) End(step uint64) bool { return r == nil || r.step.CompareAndSwap(step, step+1) }

// Leave starts another goroutine that reads the connection, if r is between Begin and End.
func (r *Reader) Leave() {
	if step := r.step.Load(); step%2 == 1 {
		r.leave(step)
	}
}

func (r *Reader) leave(step uint64) {
	if r.step.CompareAndSwap(step, step+1) {
		r.loop.runners.Go(func() {
			if r.doJobs() {
				r.readOn()
			}
		})
	}
}

// check replaces the readers that have been in one step since the last check. It runs again while there are readers, because any of them
// may block, and while they keep coming, because starting the timer again would wake one more thread.
func (j *jobs) check() {
	defer j.loop.settleLater() // last: until isWatched is false, Defer relies on this call
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range j.readers {
		if step := r.step.Load(); step%2 == 1 && step == r.seen {
			r.leave(step)
		} else {
			r.seen = step
		}
	}
	if j.isWatched.Store(false); len(j.readers) > 0 || j.hasRead {
		j.watchLocked()
	}
	j.hasRead = false
}
