package engine

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/vatwork/vatwork/vat/internal/turns"
)

// TestEmptyQueueKeepsNoCall shows that an empty queue does not keep its last call in memory.
func TestEmptyQueueKeepsNoCall(t *testing.T) {
	q := &binding{object: new(object)}
	last := addAndTake(q)
	runtime.GC()
	if last.Value() != nil {
		t.Error("the last call is still in memory")
	}
	runtime.KeepAlive(q)
}

//go:noinline
func addAndTake(b *binding) weak.Pointer[Incoming] {
	m := new(Incoming)
	b.enqueue(&m.entry)
	b.queue.next()
	return weak.Make(m)
}

// A timed is a method that takes some time, and whose answer takes some time to hand over.
type timed struct{ method, answer time.Duration }

func (x timed) run() (turns.Event, bool) {
	time.Sleep(x.method)
	return turns.Func(func() { time.Sleep(x.answer) }), true
}

// TestTimeOfMethods shows that short methods stay short, however long their results take. Otherwise they would never run on a reader again.
func TestTimeOfMethods(t *testing.T) {
	for x, wantShort := range map[timed]bool{{answer: time.Second}: true, {method: time.Second}: false} {
		synctest.Test(t, func(t *testing.T) {
			o := new(object)
			runs, calls := &binding{object: o, e: NewAlone()}, &binding{object: o, e: NewAlone()}
			for range 3 {
				calls.enqueue(&entry{binding: calls, work: x})
			}
			(*run)(runs).Run(nil)
			if took := time.Duration(o.queue.took.Load()); (took < shortMethod) != wantShort {
				t.Errorf("methods of %v with answers of %v count as %v", x.method, x.answer, took)
			}
		})
	}
}
