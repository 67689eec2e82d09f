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
		GoWarm(jobFunc(func() {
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
