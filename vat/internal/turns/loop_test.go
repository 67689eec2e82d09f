package turns

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestBusyLoopLetsCallerGo keeps a loop busy until the caller that began the run has returned. Without maxRounds, the test deadlocks.
func TestBusyLoopLetsCallerGo(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, r *recorder) {
		hasReturned := make(chan struct{})
		var round func(n int) Event
		round = func(n int) Event {
			return Func(func() {
				if n < maxRounds {
					r.Post(round(n + 1))
					return
				}
				<-hasReturned
				r.event(n).Handle()
			})
		}
		r.Do(round(0))
		close(hasReturned)
		r.want(t, []int{maxRounds})
	})
}

// A manualScheduler passes the runs of a loop to its test.
type manualScheduler struct{ runs []func() }

func (s *manualScheduler) Schedule(run func()) { s.runs = append(s.runs, run) }

// TestScheduler shows that in a simulation, each way to add an event asks the scheduler at once, and nothing else runs a turn.
func TestScheduler(t *testing.T) {
	scheduler := new(manualScheduler)
	inBubble(t, Config{Scheduler: scheduler}, func(t *testing.T, r *recorder) {
		r.Callers.Woke()
		read := func(e Event) { r.NewReader(nil).Do(e) }
		for n, add := range []func(Event){r.Do, r.Post, r.Defer, r.Later, r.Callers.Do, read} {
			add(r.event(n))
			if len(scheduler.runs) != n+1 {
				t.Fatalf("%d runs are scheduled after event %d", len(scheduler.runs), n)
			}
			time.Sleep(10 * tickEvery)
			r.want(t)
			scheduler.runs[n]()
			r.want(t, []int{n})
		}
	})
}

// TestRunAfterFollowsCollect adds its event while a turn runs, so that it shares a batch with the event before it.
func TestRunAfterFollowsCollect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		isCollected := true
		l := New(Config{Turn: func(e Event) { e.Handle() }, Collect: func(tasks Tasks) Tasks { isCollected = true; return tasks }})
		defer l.Close()
		blocked := make(chan struct{})
		go l.Do(Func(func() { <-blocked }))
		synctest.Wait()
		l.Post(Func(func() { isCollected = false }))
		go func() {
			synctest.Wait()
			close(blocked)
		}()
		l.RunAfter(func() {
			if !isCollected {
				t.Error("the effects of the event before are still to come")
			}
		})
	})
}
