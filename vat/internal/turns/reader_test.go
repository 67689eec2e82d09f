package turns

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// job blocks until it may end.
type job struct {
	mayEnd chan struct{}
	ended  chan bool // whether the reader still reads the connection
	leaves bool
}

func (j *job) Run(r *Reader) {
	r.Begin()
	if j.leaves {
		r.Leave()
	}
	<-j.mayEnd
	j.ended <- r.End()
}

func noTasks(tasks Tasks) Tasks { return tasks }

// TestReader runs jobs on a reader: one blocks, one leaves the reader, and one returns at once.
func TestReader(t *testing.T) {
	for _, tt := range []struct {
		name         string
		isShort      bool
		leaves       bool
		wantIsReader bool
	}{
		{name: "short", isShort: true, wantIsReader: true},
		{name: "long"},
		{name: "that leaves", leaves: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := New(Config{Turn: Event.Handle, Collect: noTasks})
				defer l.Close()
				var others atomic.Int32 // readers that have read on
				r := l.NewReader(func(*Reader) { others.Add(1) })
				j := &job{mayEnd: make(chan struct{}, 1), ended: make(chan bool, 1), leaves: tt.leaves}
				if tt.isShort {
					j.mayEnd <- struct{}{}
				}
				isReader := make(chan bool, 1)
				go func() { isReader <- r.Do(Func(func() { l.Start(j, true) })) }()
				if !tt.isShort {
					synctest.Wait()
					if tt.leaves && others.Load() != 1 {
						t.Errorf("%d readers have read on at once, want 1", others.Load())
					}
					for others.Load() == 0 {
						synctest.Wait()
						time.Sleep(tickEvery)
					}
					j.mayEnd <- struct{}{}
				}
				if got := <-j.ended; got != tt.wantIsReader {
					t.Errorf("End() = %v, want %v", got, tt.wantIsReader)
				}
				if got := <-isReader; got != tt.wantIsReader {
					t.Errorf("Do() = %v, want %v", got, tt.wantIsReader)
				}
			})
		})
	}
}

// lateJob begins to block long after a reader has taken it, as on a busy machine.
type lateJob struct{ job }

func (j *lateJob) Run(r *Reader) {
	time.Sleep(100 * tickEvery)
	j.job.Run(r)
}

// TestReaderLate runs a job that blocks its reader only after many ticks.
func TestReaderLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(Config{Turn: Event.Handle, Collect: noTasks})
		defer l.Close()
		j := &lateJob{job{mayEnd: make(chan struct{}), ended: make(chan bool, 1)}}
		r := l.NewReader(func(*Reader) { close(j.mayEnd) }) // otherwise the test deadlocks
		if r.Do(Func(func() { l.Start(j, true) })) {
			t.Error("Do() = true, want false: another goroutine reads on")
		}
	})
}

// TestReaderTask runs a blocking task on a reader, while another goroutine leaves a short job to the
// readers.
func TestReaderTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tasks Tasks // of the latest turn
		l := New(Config{Turn: Event.Handle, Collect: func(all Tasks) Tasks {
			all, tasks = append(all, tasks...), nil
			return all
		}})
		defer l.Close()
		j := &job{mayEnd: make(chan struct{}, 1), ended: make(chan bool, 1)}
		j.mayEnd <- struct{}{}
		hasRead := make(chan struct{})
		r := l.NewReader(func(*Reader) { close(hasRead) })
		isReading := make(chan bool, 1)
		go func() {
			isReading <- r.Do(Func(func() { tasks = Tasks{Func(func() { <-hasRead; <-j.ended })} }))
		}()
		synctest.Wait()
		l.Start(j, true)
		if <-isReading { // otherwise the test deadlocks
			t.Error("Do() = true, want false: another goroutine reads on")
		}
	})
}

// TestReplacementBlocks shows that a replacement is watched like the first reader, both in the jobs that it takes over and after a read.
func TestReplacementBlocks(t *testing.T) {
	inBubble(t, Config{}, func(t *testing.T, r *recorder) {
		mayEnd := make(chan struct{})
		reads := make(chan Event, 3)
		reads <- Func(func() {
			r.Start(method{r, 0, mayEnd}, true)
			r.Start(method{r, 0, mayEnd}, true)
		})
		reads <- Func(func() { r.Start(method{r, 0, mayEnd}, true) })
		reads <- r.event(1)
		close(reads)
		read := func(reader *Reader) {
			for e := range reads {
				if !reader.Do(e) {
					return
				}
			}
		}
		go read(r.NewReader(read))
		time.Sleep(10 * tickEvery)
		r.want(t, []int{1})
		for range 3 {
			mayEnd <- struct{}{}
			r.want(t, []int{0})
		}
	})
}

// endless is a short job that starts itself again, like the calls of busy local callers.
type endless struct {
	loop  *Loop
	stop  atomic.Bool
	ended chan struct{}
}

func (j *endless) Run(*Reader) {
	if j.stop.Load() {
		close(j.ended)
	} else {
		j.loop.Start(j, true)
	}
}

// TestReaderNeverIdle gives a reader one short job after the other. It has to get back to its connection, and no job may be lost.
func TestReaderNeverIdle(t *testing.T) {
	l := New(Config{Turn: Event.Handle, Collect: noTasks})
	defer l.Close()
	j := &endless{loop: l, ended: make(chan struct{})}
	if l.NewReader(func(*Reader) { j.stop.Store(true) }).Do(Func(func() { l.Start(j, true) })) {
		j.stop.Store(true)
	}
	<-j.ended // otherwise the test hangs
}
