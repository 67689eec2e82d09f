package pool

import (
	"runtime"
	"sync"
	"testing"
	"time"
)

type jobFunc func()

func (f jobFunc) Do() { f() }

// TestGoWarm runs jobs that return, block and exit, while goroutines retire. All run, and TestMain finds no goroutine left.
func TestGoWarm(t *testing.T) {
	var all sync.WaitGroup
	ran := make([]bool, 3000)
	for i := range ran {
		all.Add(1)
		[]func(Job){GoWarm, Queue, Queue}[i%3](jobFunc(func() {
			defer all.Done()
			switch ran[i] = true; i % 100 {
			case 0:
				time.Sleep(2 * warmTime)
			case 1:
				runtime.Goexit()
			}
		}))
		if i%500 == 0 {
			time.Sleep(warmTime)
		}
	}
	all.Wait()
	for i, has := range ran {
		if !has {
			t.Fatalf("job %d has not run", i)
		}
	}
}

// TestQueuedJobsMayBlock queues jobs that all wait for each other, so each needs a goroutine of its own.
func TestQueuedJobsMayBlock(t *testing.T) {
	const jobs = 500
	var begun, ended sync.WaitGroup
	begun.Add(jobs)
	ended.Add(jobs)
	for range jobs {
		Queue(jobFunc(func() {
			defer ended.Done()
			begun.Done()
			begun.Wait()
			runtime.Goexit()
		}))
	}
	ended.Wait()
}

// TestOldestJobDoesNotStarve keeps a crew busy with new jobs. No goroutine serves it, because it seems to have a relief.
func TestOldestJobDoesNotStarve(t *testing.T) {
	hasRun := false
	c := &crew{hasRelief: true, jobs: []Job{jobFunc(func() { hasRun = true })}}
	for range 2 * longQueue {
		c.jobs = append(c.jobs, jobFunc(func() {}))
	}
	for range oldestEvery {
		c.jobs = append(c.jobs, jobFunc(func() {}))
		c.take(nil, false).Do()
	}
	if !hasRun {
		t.Errorf("%d later jobs have run first", oldestEvery)
	}
}
