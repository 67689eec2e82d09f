package api

import (
	"context"
	"runtime"
	"testing"

	newgreeting "github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

// simple is a greeter with a little state.
type simple struct{ greetings int }

func (s *simple) Greet(_ context.Context, call greeting.Greeter_greet) error {
	s.greetings++
	res, err := call.AllocResults()
	if err != nil {
		return err
	}
	return res.SetGreeting("hello")
}

// newSimple is the same greeter for vatgen's code.
type newSimple struct{ greetings int }

func (s *newSimple) Greet(context.Context, string) (string, error) {
	s.greetings++
	return "hello", nil
}

// heapInUse returns the size of the heap without garbage. One collection leaves some: what sync.Pool held, and what became garbage meanwhile.
func heapInUse() uint64 {
	for range 3 {
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// An idle object without a name takes less than 1.5 kB, including the user's instance and the first
// reference, and no goroutine.
func TestIdleObjectsAreCheap(t *testing.T) {
	longtests.Slow(t)
	t.Run("capnpc-go", func(t *testing.T) {
		testIdle(t, func(v *vat.Vat) (greeting.Greeter, error) {
			return vat.Spawn[greeting.Greeter](v, greeting.Greeter_Methods, func() greeting.Greeter_Server { return &simple{} })
		})
	})
	t.Run("vatgen", func(t *testing.T) {
		testIdle(t, func(v *vat.Vat) (newgreeting.Greeter, error) {
			return vat.Spawn[newgreeting.Greeter](v, newgreeting.GreeterMethods, func() newgreeting.GreeterServer { return &newSimple{} })
		})
	})
}

func testIdle[C interface{ Release() }](t *testing.T, spawn func(*vat.Vat) (C, error)) {
	const n, most = 10_000, 1600
	v := soloVat(t)
	objects := make([]C, n)
	goroutines, before := runtime.NumGoroutine(), heapInUse()
	for i := range objects {
		var err error
		if objects[i], err = spawn(v); err != nil {
			t.Fatal(err)
		}
	}
	after := heapInUse()
	each := (float64(after) - float64(before)) / n
	t.Logf("%.0f bytes an object", each)
	if each > most {
		t.Errorf("an idle object costs %.0f bytes, want at most %d", each, most)
	}
	if more := runtime.NumGoroutine() - goroutines; more > n/100 { // One can belong to the collection of garbage after new references.
		t.Errorf("%d objects have %d goroutines", n, more)
	}
	for _, o := range objects {
		o.Release()
	}
}
