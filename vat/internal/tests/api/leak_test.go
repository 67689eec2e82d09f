package api

import (
	"context"
	"runtime"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// TestCallsLeaveNothing makes many calls with capabilities of three vats in parameters and results.
// They leave no goroutine and no memory behind.
func TestCallsLeaveNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		bob, carol := w.at("alice").connected("bob"), w.at("alice").connected("carol")
		pass := func(x testapi.Probe) (testapi.Probe, func()) {
			answer, release := bob.Pass(w.Context(), func(p testapi.Reference) error { return p.SetProbe(x.AddRef()) })
			return answer.Probe(), release
		}
		round := func(n int) (goroutines int, heap uint64) {
			for range n {
				mine, client := newProbe()
				for _, x := range []testapi.Probe{client, carol, bob} {
					back, release := pass(x)
					again, releaseAgain := pass(back)
					if err := note(w.Context(), again, 1); err != nil {
						w.Errorf("Note() = %v", err)
					}
					release()
					releaseAgain()
				}
				client.Release()
				receive(w, "shutdown of what was passed", mine.shut)
			}
			time.Sleep(time.Second)  // A vat lists new contacts for 80 ms, and fake time stands still during the calls.
			w.at("alice").sessions() // waits until all is done
			if n := w.at("alice").Tables(); n.Questions+n.Exports+n.Embargoes > 0 || n.Imports != 2 {
				w.Errorf("alice holds %+v after the calls, want 2 imports", n)
			}
			heap = heapInUse()
			return runtime.NumGoroutine(), heap
		}
		n := longtests.Pick(50, 1100)
		round(n / 4)
		goroutines, heap := round(1)
		moreGoroutines, moreHeap := round(n)
		if moreGoroutines > goroutines+4 {
			w.Errorf("%d goroutines after the calls, and %d before", moreGoroutines, goroutines)
		}
		if moreHeap > heap+heap/4 {
			w.Errorf("%d bytes of memory after the calls, and %d before", moreHeap, heap)
		}
	}, "alice", "bob", "carol")
}

// A countdown ends its method Note with a tail call to itself, until n is 0.
type countdown struct {
	testapi.Probe_Server
	self *testapi.Probe
	heap []uint64 // at n = 1000 and n = 0
}

func (x *countdown) Note(ctx context.Context, call testapi.Probe_note) error {
	n := call.Args().N()
	if n%1000 == 0 {
		x.heap = append(x.heap, heapInUse())
	}
	if n == 0 {
		return nil
	}
	return vat.TailCall(ctx, call, *x.self, testapi.Probe.Note, func(p testapi.Probe_note_Params) error {
		p.SetN(n - 1)
		return nil
	})
}

// TestTailCallsLeaveNothing makes a long chain of tail calls. While the last one runs, nothing is left of the others.
func TestTailCallsLeaveNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		x := &countdown{self: new(testapi.Probe)}
		var err error
		*x.self, err = vat.Spawn[testapi.Probe](w.at("alice").Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return x })
		if err != nil {
			w.Fatal(err)
		}
		defer x.self.Release()
		if err := note(w.Context(), *x.self, 3000); err != nil {
			w.Fatalf("Note() = %v", err)
		}
		if first, last := x.heap[1], x.heap[3]; last > first+500_000 {
			w.Errorf("%d bytes of memory after 1,000 tail calls, and %d after 3,000", first, last)
		}
	}, "alice")
}

type forgetful struct{ testapi.Probe_Server }

func (forgetful) Note(context.Context, testapi.Probe_note) error { return nil }

// TestRelayLeavesNothing makes calls with a deadline through a relay. Their memory is free before the
// deadline.
func TestRelayLeavesNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		p, relay := vat.NewRelay[testapi.Probe](w.at("alice").Vat)
		defer p.Release()
		relay.Connect(capnp.Client(testapi.Probe_ServerToClient(forgetful{})))
		defer func() { relay.Hold().Release() }()
		ctx, cancel := context.WithTimeout(w.Context(), time.Hour)
		defer cancel()
		round := func() uint64 {
			for range 2000 {
				if err := note(ctx, p, 1); err != nil {
					w.Fatalf("Note() = %v", err)
				}
			}
			return heapInUse()
		}
		if first, second := round(), round(); second > first+300_000 {
			w.Errorf("%d bytes of memory after 2,000 calls, and %d after 4,000", first, second)
		}
	}, "alice")
}
