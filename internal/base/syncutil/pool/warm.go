package pool

import (
	"slices"
	"sync"
	"time"
)

// A Job is work for GoWarm and Queue.
type Job interface{ Do() }

const (
	// warmTime is how long a goroutine of a crew stays idle, at least, before it ends.
	warmTime = 20 * time.Millisecond
	// A crew takes its jobs in order until longQueue of them wait. Then it prefers the newest, because a tree of jobs that
	// is run depth first needs little memory. It still takes the oldest every oldestEvery times, so none starves.
	longQueue   = 256
	oldestEvery = 32
)

// A crew is a queue of jobs, and the goroutines that run them, whose stacks have grown already.
//
// A job may block, so no job may have to wait for the end of another. Therefore, while jobs are queued, one goroutine has
// been woken and has not taken a job yet: the relief. When it takes one, it wakes the next relief. A goroutine that ends a
// job takes another without sleeping. So a burst of short jobs needs a few goroutines, and each blocking job gets its own.
type crew struct {
	mu        sync.Mutex
	jobs      []Job // those from first on are queued, oldest first
	first     int
	takes     uint
	hasRelief bool
	isFIFO    bool

	idle       []chan Job // one for each idle goroutine, latest last. A nil job makes it the relief.
	unneeded   int        // how many of them have been idle since the latest trim
	isTrimming bool       // A timer is going to call trim.
}

// crews has about one crew for each processor, so processors rarely share a lock. A crew that it drops finishes its jobs.
var crews = sync.Pool{New: func() any { return new(crew) }}

func ownCrew() *crew {
	c := crews.Get().(*crew)
	crews.Put(c)
	return c
}

// GoWarm runs job on another goroutine, which Go schedules next on the caller's thread. Use it if the caller is about to
// wait for the job. All callers share the goroutines, so don't call it in a synctest bubble.
func GoWarm(job Job) {
	c := ownCrew()
	c.mu.Lock()
	next := c.takeIdleLocked()
	c.mu.Unlock()
	c.wake(next, job)
}

// Queue is like GoWarm, for a caller that goes on. It wakes no goroutine if one is on its way already.
func Queue(job Job) { ownCrew().queue(job) }

// A FIFO is like Queue, but has goroutines of its own, and always starts the oldest job first.
type FIFO struct{ crew crew }

// NewFIFO returns an idle FIFO. Its goroutines end by themselves.
func NewFIFO() *FIFO { return &FIFO{crew{isFIFO: true}} }

// Queue runs job on another goroutine.
func (f *FIFO) Queue(job Job) { f.crew.queue(job) }

func (c *crew) queue(job Job) {
	c.mu.Lock()
	if c.first > len(c.jobs)/2 {
		c.jobs, c.first = slices.Delete(c.jobs, 0, c.first), 0
	}
	c.jobs = append(c.jobs, job)
	relief, isNeeded := c.reliefLocked()
	c.mu.Unlock()
	if isNeeded {
		c.wake(relief, nil)
	}
}

// reliefLocked reports whether the caller must wake a relief.
func (c *crew) reliefLocked() (relief chan Job, isNeeded bool) {
	if c.hasRelief || c.first == len(c.jobs) {
		return nil, false
	}
	c.hasRelief = true
	return c.takeIdleLocked(), true
}

func (c *crew) takeIdleLocked() (next chan Job) {
	if last := len(c.idle) - 1; last >= 0 {
		next, c.idle[last] = c.idle[last], nil
		c.idle, c.unneeded = c.idle[:last], min(c.unneeded, last)
	}
	return next
}

// wake gives job to the idle goroutine that reads next, or to a new one if next is nil.
func (c *crew) wake(next chan Job, job Job) {
	if next == nil {
		go c.work(job)
	} else {
		next <- job
	}
}

func (c *crew) work(job Job) {
	ClearLabels()
	next := make(chan Job, 1)
	for more := true; more; job, more = <-next {
		if job == nil {
			job = c.take(next, true)
		}
		for ; job != nil; job = c.take(next, false) {
			if job.Do(); !Recycle() {
				return
			}
		}
	}
}

// take returns a queued job. If there is none, it lists the goroutine that reads next as idle, and returns nil.
func (c *crew) take(next chan Job, isRelief bool) (job Job) {
	c.mu.Lock()
	c.hasRelief = c.hasRelief && !isRelief
	if last := len(c.jobs) - 1; last < c.first {
		c.idle = append(c.idle, next)
		c.trimLaterLocked()
	} else if c.takes++; c.isFIFO || last-c.first < longQueue || c.takes%oldestEvery == 0 {
		job, c.jobs[c.first] = c.jobs[c.first], nil
		c.first++
	} else {
		job, c.jobs[last] = c.jobs[last], nil
		c.jobs = c.jobs[:last]
	}
	relief, isNeeded := c.reliefLocked()
	c.mu.Unlock()
	if isNeeded {
		c.wake(relief, nil)
	}
	return job
}

func (c *crew) trimLaterLocked() {
	if !c.isTrimming && len(c.idle) > 0 {
		c.isTrimming = true
		time.AfterFunc(warmTime, c.trim)
	}
}

// trim ends the goroutines that have been idle since its last call.
func (c *crew) trim() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, next := range c.idle[:c.unneeded] {
		close(next)
	}
	c.idle = slices.Delete(c.idle, 0, c.unneeded)
	c.unneeded, c.isTrimming = len(c.idle), false
	c.trimLaterLocked()
}
