package fair

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A job runs until the test ends it.
type job struct {
	Ticket
	isRunning bool
}

func (j *job) Start(bool) int {
	j.isRunning = true
	return 1
}

type bench struct {
	*Scheduler
	mu sync.Mutex
}

func newBench(places, burst int) *bench {
	b := new(bench)
	b.Scheduler = New(Config{Lock: &b.mu, Places: places, Burst: burst, MayStart: func() bool { return true }})
	return b
}

func (b *bench) add(group, party string, n int) (all []*job) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for range n {
		j := new(job)
		b.Add(&j.Ticket, Party{Group: group, Key: party}, j)
		all = append(all, j)
	}
	return all
}

func (b *bench) running(all []*job) (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, j := range all {
		if j.isRunning {
			n++
		}
	}
	return n
}

// TestPartiesInTrouble lets as many parties hang as the manual says. Another one still starts at once. Beyond that number, only
// another group does, and the next free place goes to the party that has waited longest.
func TestPartiesInTrouble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(8192, 256)
		var hung []*job
		for i := range 500 {
			hung = append(hung, b.add("a", fmt.Sprint(i), max(20, 10_000>>i))...)
			time.Sleep(10 * time.Second)
		}
		if n := b.running(b.add("a", "small", 1)); n != 1 {
			t.Fatal("a small party has to wait")
		}
		for i := range 2000 {
			b.add("a", fmt.Sprint("more", i), 1)
		}
		time.Sleep(10 * time.Second)
		late := b.add("a", "late", 1)
		if b.running(late) != 0 || b.running(b.add("b", "other", 1)) != 1 || b.held > b.Places {
			t.Fatalf("with %d places held, the full group has started a task, or the other one hasn't", b.held)
		}
		b.mu.Lock()
		for _, j := range hung[:2100] {
			b.Done(&j.Ticket)
		}
		b.mu.Unlock()
		if time.Sleep(time.Second); b.running(late) != 1 {
			t.Error("a waiting party hasn't had its turn")
		}
	})
}

// TestBursts checks that slow tasks make room for the next burst, however long they have been waiting.
func TestBursts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(1<<20, 2)
		var all []*job
		for i := range 30 {
			all = append(all, b.add("", fmt.Sprint(i), 1)...)
		}
		for _, want := range []int{8, 16, 24, 30} {
			if n := b.running(all); n != want {
				t.Errorf("%d tasks are running, want %d", n, want)
			}
			time.Sleep(SlowAfter + time.Millisecond)
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, j := range all {
			b.Done(&j.Ticket)
		}
		if b.held != 0 || len(b.parties) != 0 {
			t.Errorf("%d places and %d parties are left", b.held, len(b.parties))
		}
	})
}
