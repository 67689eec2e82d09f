package pool

import (
	"runtime"
	"sync/atomic"
	"testing"
)

func atDepth(n int, f func()) {
	if n == 0 {
		f()
	} else {
		atDepth(n-1, f)
	}
}

func TestGoroutineKeepsItsIdentity(t *testing.T) {
	own, other := CurrentGoroutine(), make(chan Goroutine)
	go func() { other <- CurrentGoroutine() }()
	if g := <-other; g == own || g == 0 || own == 0 {
		t.Errorf("two goroutines are %d and %d", own, g)
	}
	atDepth(10_000, func() { // The stack moves.
		runtime.GC()
		if g := CurrentGoroutine(); g != own {
			t.Errorf("goroutine %d has become %d", own, g)
		}
	})
}

func TestLocalBelongsToOneGoroutine(t *testing.T) {
	var l Local[string]
	outer, inner := new("outer"), new("inner")
	l.With(func(value *atomic.Pointer[string]) {
		value.Store(outer)
		l.With(func(value *atomic.Pointer[string]) {
			value.Store(inner)
			other := make(chan *string)
			go func() { other <- l.Of(CurrentGoroutine()) }()
			if theirs := <-other; theirs != nil || l.Of(CurrentGoroutine()) != inner {
				t.Errorf("another goroutine has %v, and this one %v", theirs, l.Of(CurrentGoroutine()))
			}
		})
		if l.Of(CurrentGoroutine()) != outer {
			t.Error("the outer value is lost")
		}
	})
	if l.Of(CurrentGoroutine()) != nil {
		t.Error("the value outlasts With")
	}
}

func TestIdentityIsNotReused(t *testing.T) {
	for range 100 {
		done := make(chan struct{})
		go func() {
			defer close(done)
			if slot, serial := CurrentGoroutine().Identity(); slot == 0 || serial != GoroutineID() {
				t.Errorf("goroutine %d has the slot %d and the serial number %d", GoroutineID(), slot, serial)
			}
		}()
		<-done
	}
}
