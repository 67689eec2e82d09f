// Package sample has tests for the command to run. Some of them fail under some schedules.
package sample

import (
	crand "crypto/rand"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

var tick = flag.Duration("tick", time.Hour, "the period of TestWatched's ticker: a short one stands for a slow machine")

// TestLostUpdate fails if a goroutine is delayed between two atomic operations.
func TestLostUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n atomic.Int32
		var wg sync.WaitGroup
		for range 2 {
			wg.Go(func() { n.Store(n.Load() + 1) })
		}
		wg.Wait()
		if n.Load() != 2 {
			t.Error("an update was lost")
		}
	})
}

// TestOvertaken fails only if a goroutine stalls.
func TestOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isReady atomic.Bool
		go func() { isReady.Store(true) }()
		time.Sleep(time.Microsecond)
		if !isReady.Load() {
			t.Error("a timer has overtaken a goroutine")
		}
	})
}

// TestWatched prints much that is random, while a real ticker watches it, as in package sim.
func TestWatched(t *testing.T) {
	ended := make(chan struct{})
	looks := time.NewTicker(*tick)
	defer looks.Stop()
	go func() {
		defer close(ended)
		defer runtime.Gosched() // as a delay would
		synctest.Test(t, func(*testing.T) {
			var mu sync.Mutex
			var wg sync.WaitGroup
			objects := map[*[]byte]int{}
			for i := range 20 {
				wg.Go(func() {
					for range 200 {
						time.Sleep(rand.N(3 * time.Nanosecond))
						garbage := make([]byte, rand.N(20_000))
						mu.Lock()
						objects[&garbage] = i
						mu.Unlock()
					}
				})
			}
			wg.Wait()
			order := 0
			for _, i := range objects {
				order = order*31 + i
			}
			fmt.Println(order, crand.Text(), time.Now().UnixNano())
		})
	}()
	for {
		select {
		case <-ended:
			return
		case <-looks.C:
		}
	}
}

// TestRealTime ends only if real timers fire while goroutines keep running.
func TestRealTime(t *testing.T) {
	var isOver atomic.Bool
	time.AfterFunc(time.Millisecond, func() { isOver.Store(true) })
	for !isOver.Load() {
	}
	for timer := time.After(time.Millisecond); ; {
		select {
		case <-timer:
			return
		default:
		}
	}
}
