package workloads

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
)

// The results of the workload that this process runs.
var (
	pending  sync.WaitGroup
	total    atomic.Int64
	failures = make(chan error, 1) // holds the first failure
)

// finish reports an actor's result.
func finish(x int64) {
	total.Add(x)
	pending.Done()
}

// expect returns a function that waits for that many calls of finish, and checks their sum.
func expect(reports, sum int) (results func()) {
	pending.Add(reports)
	return func() {
		pending.Wait()
		if got := total.Swap(0); got != int64(sum) {
			fail(fmt.Errorf("the result is %d, want %d", got, sum))
		}
	}
}

// try runs f until it returns, or until any goroutine calls fail.
func try(f func()) error {
	done := make(chan struct{})
	go func() {
		f()
		close(done)
	}()
	select {
	case err := <-failures:
		return err
	case <-done:
		select {
		case err := <-failures:
			return err
		default:
			return nil
		}
	}
}

// fail ends the workload and the calling goroutine. It doesn't panic, because a supervisor would hide that.
func fail(err error) {
	select {
	case failures <- err:
	default:
	}
	runtime.Goexit()
}

func check(err error) {
	if err != nil {
		fail(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func assert(ok bool, why string) {
	if !ok {
		fail(errors.New(why))
	}
}
