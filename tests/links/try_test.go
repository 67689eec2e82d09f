package links

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/vat"
)

// fill sends numbered messages until one is refused, and checks that none waits.
func (w *world) fill(j Job) {
	w.t.Helper()
	var refusal error
	for range 100_000 {
		n := w.numbers.Load() + 1
		if waited := timed(func() { refusal = j.Run(vat.TryOneWay(w.ctx), n, 0, nil) }); waited > 10*time.Millisecond {
			w.t.Fatalf("message %d has waited for %v", n, waited)
		}
		if refusal != nil {
			break
		}
		w.next()
	}
	if exc.TypeOf(refusal) != exc.Overloaded || !errors.Is(refusal, vat.NotRun) {
		w.t.Fatalf("got %v, want overloaded and NotRun", refusal)
	}
}

// A mortal is a job that reports when its last reference is released.
type mortal struct {
	job
	isReleased *atomic.Bool
}

func (m mortal) Shutdown() { m.isReleased.Store(true) }

// TestTryOnCutLink fills the window of a receiver whose link is cut, and checks what a refusal leaves behind.
func TestTryOnCutLink(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		alice, carol := w.connected()
		j := alice.pick(carol)
		w.cut(alice, carol)
		w.fill(j)
		var isReleased atomic.Bool
		callback := NewJob(mortal{isReleased: &isReleased})
		if err := j.CallBack(vat.TryOneWay(w.ctx), 0, callback); !errors.Is(err, vat.NotRun) {
			t.Errorf("a message with a reference has returned %v", err)
		}
		callback.Release()
		time.Sleep(time.Second)
		if !isReleased.Load() {
			t.Error("the refused message still holds its parameter")
		}
		time.AfterFunc(time.Second, w.Heal)
		must(0, j.Run(vat.OneWay(vat.TryOneWay(w.ctx)), w.next(), 0, nil)) // The inner one no longer counts.
		must(0, j.Run(w.ctx, w.next(), 0, nil))
		w.checkJournal()
		if n, warnings := alice.Vat().DeadLetters(), alice.logged("WARN", carol); n > 0 || len(warnings) > 0 {
			t.Errorf("there are %d dead letters, and the warnings %q", n, warnings)
		}
	})
}

// TestTryFollowsName fills the room of a name without a host, and then that of a stuck one, whose messages are withdrawn.
func TestTryFollowsName(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		alice, carol := w.connected()
		found := vatwork.Find[Job](alice, "job")
		w.fill(found)
		must(0, vatwork.Publish(w.ctx, w.Node(carol.name), "job", NewJob(job{journal: &w.journal, isSerial: true})))
		time.Sleep(time.Second)
		must(0, found.Run(vat.TryOneWay(w.ctx), w.next(), 60_000, nil))
		time.Sleep(time.Second)
		w.checkJournal()

		w.fill(found)
		var next journal
		must(0, vatwork.Publish(w.ctx, w.Node(carol.name), "job", NewJob(job{journal: &next})))
		time.Sleep(5 * time.Second)
		must(0, found.Run(vat.TryOneWay(w.ctx), 1, 0, nil))
		time.Sleep(time.Second)
		if ran, _ := next.counts(); ran != 1 {
			t.Errorf("the name's next object has run %d messages, want 1", ran)
		}
		time.Sleep(time.Minute)
		if w.lost = int(alice.Vat().DeadLetters()); w.lost == 0 {
			t.Error("no message was withdrawn")
		}
		w.checkJournal()
	})
}

// TestTryAtSteadyRate sends 5,000 messages a second with a round trip of 150 ms.
func TestTryAtSteadyRate(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		alice, carol := w.connected()
		j := alice.pick(carol)
		w.Degrade(0, 75*time.Millisecond)
		for range 100 {
			for range 50 {
				must(0, j.Run(vat.TryOneWay(w.ctx), w.next(), 0, nil))
			}
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(time.Second)
		w.checkJournal()
	})
}

// TestTryLeavesRoomToWaiters keeps a slow receiver full, while another sender waits.
func TestTryLeavesRoomToWaiters(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		j := NewJob(job{journal: &w.journal, isSerial: true})
		defer j.Release()
		for j.Run(vat.TryOneWay(w.ctx), 0, 10, nil) == nil {
		}
		done := make(chan error, 1)
		go func() { done <- j.Run(vat.OneWay(w.ctx), 0, 0, nil) }()
		time.Sleep(time.Millisecond)
		for j.Run(vat.TryOneWay(w.ctx), 0, 10, nil) != nil {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Microsecond)
		if len(done) == 0 {
			t.Error("the waiting sender was overtaken")
		}
	})
}

// A flooder is a job that sends its callback more one-way messages than fit.
type flooder struct {
	job
	result chan<- error
}

func (f flooder) CallBack(ctx context.Context, n uint32, to Job) (err error) {
	defer to.Release()
	for i := uint32(0); i < n && err == nil; i++ {
		err = to.Run(vat.OneWay(ctx), 0, 1, nil)
	}
	f.result <- err
	return nil
}

// TestTryDoesNotReachReceiver shows that the receiver's own sends wait for room.
func TestTryDoesNotReachReceiver(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		result := make(chan error, 1)
		must(0, NewJob(flooder{result: result}).CallBack(vat.TryOneWay(w.ctx), 1100, NewJob(job{journal: &w.journal, isSerial: true})))
		must(0, <-result)
	})
}

// TestStalledSendSaysHowLong lets a method send to a node behind a cut link.
func TestStalledSendSaysHowLong(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		alice, carol := w.connected()
		j, result := alice.pick(carol), make(chan error, 1)
		w.cut(alice, carol)
		sender := must(vat.Spawn[Job](alice.Vat(), JobMethods, func() JobServer { return flooder{result: result} }))
		called := make(chan error, 1)
		go func() { called <- sender.CallBack(w.ctx, 1100, j) }()
		var err error
		waited := timed(func() { err = <-result }).Round(time.Second)
		if <-called == nil {
			t.Error("the call has succeeded without its messages")
		}
		if err == nil || !strings.HasSuffix(err.Error(), fmt.Sprint(" for ", waited)) || waited > 21*time.Second {
			t.Errorf("after %v, the error is %v", waited, err)
		}
	})
}
