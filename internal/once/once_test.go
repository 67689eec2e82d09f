package once

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Virtual time passes while later callers wait for the first.
func TestConcurrentCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		get := Value(func() int {
			time.Sleep(time.Hour)
			calls++
			return calls
		})
		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				if got := get(); got != 1 {
					t.Errorf("get() = %d, want 1", got)
				}
			})
		}
		callers.Wait()
	})
}

func TestPanicRepeats(t *testing.T) {
	get := Value(func() int { panic("broken") })
	for range 2 {
		func() {
			defer func() {
				if got := recover(); got != "broken" {
					t.Errorf("get() panicked with %v, want broken", got)
				}
			}()
			get()
		}()
	}
}
