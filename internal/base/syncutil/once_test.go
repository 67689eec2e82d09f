package syncutil

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Virtual time passes while later callers wait for the first.
func TestOnceConcurrentCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		get := OnceValue(func() int {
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

func TestOncePanicRepeats(t *testing.T) {
	get := OnceValue(func() int { panic("broken") })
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
