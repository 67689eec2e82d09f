package turns

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A recorder is a loop that records which events were handled together.
type recorder struct {
	*Loop
	open []int

	mu      sync.Mutex
	batches [][]int
}

// inBubble runs test in fake time, with a loop that has the settings of cfg.
func inBubble(t *testing.T, cfg Config, test func(*testing.T, *recorder)) {
	synctest.Test(t, func(t *testing.T) {
		r := new(recorder)
		cfg.Turn = Event.Handle
		cfg.Collect = func(tasks Tasks) Tasks {
			r.mu.Lock()
			defer r.mu.Unlock()
			if len(r.open) > 0 {
				r.batches, r.open = append(r.batches, r.open), nil
			}
			return tasks
		}
		r.Loop = New(cfg)
		defer r.Close()
		test(t, r)
	})
}

func (r *recorder) event(n int) Event { return Func(func() { r.open = append(r.open, n) }) }

// want checks the batches since the last check. No time passes.
func (r *recorder) want(t *testing.T, want ...[]int) {
	t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.EqualFunc(r.batches, want, slices.Equal) {
		t.Errorf("handled %v, want %v", r.batches, want)
	}
	r.batches = nil
}

func TestDefer(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, r *recorder) {
		r.Defer(r.event(1))
		r.want(t)
		r.Do(r.event(2))
		r.want(t, []int{1, 2})

		for range 2 { // the second time, the timer has stopped
			r.Defer(r.event(3))
			time.Sleep(tickEvery)
			r.want(t, []int{3})
		}

		for range maxDeferred {
			r.Defer(r.event(4))
		}
		r.want(t, slices.Repeat([]int{4}, maxDeferred))
	})
}

// TestDeferWithLowLimit shows that events which only wait for others don't fill the loop: calls would be refused, though the vat is idle.
func TestDeferWithLowLimit(t *testing.T) {
	inBubble(t, Config{Limit: 4}, func(t *testing.T, r *recorder) {
		for n := range 8 {
			r.Defer(r.event(n))
			if synctest.Wait(); r.IsFull() {
				t.Fatalf("the loop is full after %d events", n+1)
			}
		}
	})
}

// TestCallers wakes three callers. The calls of the first two wait for the third one, which makes none.
func TestCallers(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, r *recorder) {
		for range 3 {
			r.Callers.Woke()
		}
		for n := range 2 {
			r.Callers.Resumed()
			r.Callers.Do(r.event(n))
		}
		r.want(t)
		r.Callers.Resumed()
		r.want(t, []int{0, 1})
		r.Callers.Do(r.event(2))
		r.want(t, []int{2})
	})
}

// A method is a job that leaves an event, when it may end.
type method struct {
	on     *recorder
	n      int
	mayEnd chan struct{} // nil if it ends at once
}

func (m method) Run(r *Reader) {
	r.Begin()
	if m.mayEnd != nil {
		<-m.mayEnd
	}
	if r == nil {
		m.on.Do(m.on.event(m.n))
		return
	}
	r.Defer(m.on.event(m.n))
	r.End()
}

// read runs the methods on a reader.
func (r *recorder) read(methods ...method) {
	r.NewReader(func(*Reader) {}).Do(Func(func() {
		for _, m := range methods {
			r.Start(m, true)
		}
	}))
}

func TestResultsOfOneRead(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, r *recorder) {
		r.read(method{r, 1, nil}, method{r, 2, nil}, method{r, 3, nil})
		r.want(t, []int{1, 2, 3})
	})
}

// TestResultsAroundSlowMethod shows that a method that blocks its reader holds back no other results for long, and that its own go at once.
func TestResultsAroundSlowMethod(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, r *recorder) {
		mayEnd := make(chan struct{})
		go r.read(method{r, 1, nil}, method{r, 2, mayEnd}, method{r, 3, nil})
		time.Sleep(2 * tickEvery)
		r.want(t, []int{1}, []int{3})
		time.Sleep(10 * tickEvery)
		close(mayEnd)
		r.want(t, []int{2})
	})
}

// TestManySlowMethods shows that methods which block don't take turns at blocking a reader.
func TestManySlowMethods(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, r *recorder) {
		never := make(chan struct{})
		defer close(never)
		go r.read(append(slices.Repeat([]method{{r, 0, never}}, 100), method{r, 1, nil})...)
		time.Sleep(3 * tickEvery)
		r.want(t, []int{1})
	})
}

// TestPark shows that parked events wait for the next one, and that calls aren't refused because of them meanwhile.
func TestPark(t *testing.T) {
	inBubble(t, Config{Limit: 2}, func(t *testing.T, r *recorder) {
		for n := range 3 {
			r.Park(r.event(n))
		}
		time.Sleep(10 * tickEvery)
		r.want(t)
		if r.IsFull() {
			t.Error("the loop is full")
		}
		r.Do(r.event(3))
		r.want(t, []int{0, 1, 2, 3})
	})
}

// TestParkedDoNotFill parks more events than the limit allows. They come from the garbage collector, and must not make the loop refuse calls.
func TestParkedDoNotFill(t *testing.T) {
	inBubble(t, Config{Limit: 2}, func(t *testing.T, r *recorder) {
		r.Park(r.event(1))
		r.Park(r.event(2))
		r.Add(r.event(3))
		if r.IsFull() {
			t.Error("the loop is full")
		}
		r.RunAdded()
		r.want(t, []int{1, 2, 3})
	})
}

// TestLater shows that bookkeeping keeps its place in the queue, ends within a tick, and makes no call fail.
func TestLater(t *testing.T) {
	inBubble(t, Config{Limit: 3}, func(t *testing.T, r *recorder) {
		for n := range 3 {
			r.Later(r.event(n))
		}
		r.want(t)
		if mustRun := r.Add(r.event(3)); !mustRun || r.IsFull() {
			t.Fatalf("Add() = %v, and IsFull() = %v", mustRun, r.IsFull())
		}
		r.RunAdded()
		r.want(t, []int{0, 1, 2, 3})

		time.Sleep(10 * tickEvery)
		r.Later(r.event(4))
		time.Sleep(tickEvery)
		r.want(t, []int{4})
	})
}
