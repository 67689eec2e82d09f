package pool

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A pool keeps a few idle goroutines, more of them for a moment, and none after End. It runs all functions, also later ones.
func TestPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Runners
		idle := func(want int) {
			t.Helper()
			synctest.Wait()
			r.mu.Lock()
			defer r.mu.Unlock()
			if len(r.idle) != want {
				t.Errorf("%d are idle, want %d", len(r.idle), want)
			}
		}
		var ran atomic.Int32
		for range 3 { // The same goroutine runs all three.
			r.Go(func() { ran.Add(1) })
			idle(1)
		}
		hold := make(chan struct{})
		for range 2 * spareRunners { // These run at the same time.
			r.Go(func() { ran.Add(1); <-hold })
		}
		idle(0)
		if n := ran.Load(); n != 3+2*spareRunners {
			t.Fatalf("%d have been run, want all", n)
		}
		close(hold)
		idle(2 * spareRunners)
		time.Sleep(burstTime)
		idle(spareRunners)

		again := make(chan struct{})
		r.Go(func() { ran.Add(1); <-again })
		idle(spareRunners - 1)
		r.End()
		r.Go(func() { ran.Add(1) })
		close(again)
		idle(0)
		if n := ran.Load(); n != 3+2*spareRunners+2 {
			t.Errorf("%d have been run, want all", n)
		}
	}) // and no goroutine is left in the bubble
}

// All functions run once, although End is called while many goroutines call Go.
func TestPoolEndAtAnyTime(t *testing.T) {
	var r Runners
	var ran atomic.Int32
	var all, given sync.WaitGroup
	const givers, each = 8, 100
	all.Add(givers * each)
	for i := range givers {
		given.Go(func() {
			for n := range each {
				r.Go(func() { ran.Add(1); all.Done() })
				if i == 0 && n == each/2 {
					r.End()
				}
			}
		})
	}
	given.Wait()
	all.Wait()
	if n := ran.Load(); n != givers*each {
		t.Errorf("%d were run, want %d", n, givers*each)
	}
}
