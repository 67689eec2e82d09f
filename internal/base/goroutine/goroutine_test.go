package goroutine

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
	own, other := Current(), make(chan Handle)
	go func() { other <- Current() }()
	if g := <-other; g == own || g == 0 || own == 0 {
		t.Errorf("two goroutines are %d and %d", own, g)
	}
	atDepth(10_000, func() { // The stack moves.
		runtime.GC()
		if g := Current(); g != own {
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
			go func() { other <- l.Of(Current()) }()
			if theirs := <-other; theirs != nil || l.Of(Current()) != inner {
				t.Errorf("another goroutine has %v, and this one %v", theirs, l.Of(Current()))
			}
		})
		if l.Of(Current()) != outer {
			t.Error("the outer value is lost")
		}
	})
	if l.Of(Current()) != nil {
		t.Error("the value outlasts With")
	}
}

func TestIdentityIsNotReused(t *testing.T) {
	for range 100 {
		done := make(chan struct{})
		go func() {
			defer close(done)
			if slot, serial := Current().Identity(); slot == 0 || serial != CurrentID() {
				t.Errorf("goroutine %d has the slot %d and the serial number %d", CurrentID(), slot, serial)
			}
		}()
		<-done
	}
}
