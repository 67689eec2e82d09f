package sim

import (
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Each misuse ends with its cause and the guilty function, instead of hanging. The bubbles stay stuck for good.
func TestWatchdog(t *testing.T) {
	oldLook, oldFrozen, oldBusy := lookEvery, maxFrozen, maxBusy
	defer func() { lookEvery, maxFrozen, maxBusy = oldLook, oldFrozen, oldBusy }()
	lookEvery, maxFrozen = 10*time.Millisecond, 50*time.Millisecond
	outside := make(chan struct{})
	var isOver atomic.Bool
	defer isOver.Store(true)
	for _, c := range []struct {
		want   string
		misuse func(*testing.T)
	}{
		{"waits for a mutex", func(*testing.T) {
			var mu sync.Mutex
			mu.Lock()
			go func() { mu.Lock(); defer mu.Unlock(); t.Error("time has passed") }()
			time.Sleep(time.Second)
		}},
		{"waits for a real socket", func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			go func() { _, _ = l.Accept() }()
			time.Sleep(time.Second)
		}},
		{"made outside of the simulation", func(*testing.T) { <-outside }},
		{"has been waiting for over 1h0m0s", func(*testing.T) { <-make(chan int) }},
		{"still blocked after the test", func(*testing.T) { go func() { <-make(chan int) }() }},
		{"still blocked after the test", func(*testing.T) {
			go func() {
				for range time.Tick(time.Minute) {
				}
			}()
		}},
		{"keeps running", func(*testing.T) {
			for !isOver.Load() {
			}
			<-outside
		}},
	} {
		if c.want == "keeps running" {
			maxBusy = 100 * time.Millisecond
		}
		problem := run(t, 1, func(t *testing.T, _ *World) { c.misuse(t) })
		if !strings.Contains(problem, c.want) || !strings.Contains(problem, "TestWatchdog") {
			t.Errorf("want %q and a stack, got:\n%s", c.want, problem)
		}
	}
}

func TestLongRunIsNoHang(t *testing.T) {
	Run(t, 1, func(_ *testing.T, w *World) {
		time.Sleep(3 * maxWait)
		for range 6 {
			<-time.After(maxWait / 2)
			w.Notef("a fault")
		}
		for range 3 * maxWait / time.Minute { // Each sample finds the loop in the same place.
			<-time.After(time.Minute + time.Millisecond)
		}
	})
}
