package api

import (
	"context"
	"encoding/binary"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// preempted yields the processor whenever it is asked for a value, so other goroutines get between the steps of a call.
type preempted struct{ context.Context }

func (c preempted) Value(key any) any {
	runtime.Gosched()
	return c.Context.Value(key)
}

// An orderedUpload passes each chunk to a function.
type orderedUpload func(data []byte)

func (f orderedUpload) Write(_ context.Context, data []byte) error {
	f(data)
	return nil
}

func (orderedUpload) Complete(context.Context) error { return nil }

// TestGoroutinesShareReference has several goroutines mix calls, stream items, and small and large one-way messages on
// one reference. The calls of each goroutine must arrive in order, whatever the others do.
func TestGoroutinesShareReference(t *testing.T) {
	for _, from := range []string{"host", "alice"} {
		t.Run(from, func(t *testing.T) { inWorld(t, func(w *world) { shareReference(w, from) }, "alice") })
	}
}

func shareReference(w *world, from string) {
	const senders, small, large = 8, 16, 1100
	calls := uint64(longtests.Pick(700, 50_000))
	var last [senders]uint64
	sink := files.NewUpload(orderedUpload(func(data []byte) {
		sender, n := data[8], binary.LittleEndian.Uint64(data)
		if n != last[sender]+1 && !w.Failed() {
			w.Errorf("call %d of goroutine %d ran after its call %d", n, sender, last[sender])
		}
		last[sender] = n
	}))
	defer sink.Release()
	host := w.start("host", func(cfg *vat.Config, _ *transport.Config) {
		cfg.Bootstrap.Release()
		*cfg = vat.Config{Directory: cfg.Directory, Logger: cfg.Logger, Offer: sink}
	})
	x := sink
	if from != "host" {
		x = vat.Bootstrap[files.Upload](w.Context(), w.at(from).Vat, host.ID())
		defer x.Release()
	}
	if err := x.Resolve(w.Context()); err != nil {
		w.Fatal(err)
	}

	ctx := context.Background()
	oneWay, slow := vat.OneWay(ctx), preempted{ctx}
	steps := []struct {
		ctx   context.Context
		bytes int
	}{{slow, small}, {oneWay, small}, {oneWay, small}, {vat.OneWay(slow), large}, {oneWay, small}, {ctx, small}, {ctx, small}}
	var wg sync.WaitGroup
	for sender := range senders {
		wg.Go(func() {
			data := make([]byte, large)
			data[8] = byte(sender)
			for n := uint64(1); n <= calls; n++ {
				binary.LittleEndian.PutUint64(data, n)
				step := steps[n%uint64(len(steps))]
				err := x.Write(step.ctx, data[:step.bytes])
				if err == nil && n%100 == 0 {
					err = x.Complete(slow)
				}
				if err != nil {
					w.Errorf("call %d of goroutine %d: %v", n, sender, err)
					return
				}
			}
		})
	}
	wg.Wait()
	if err := x.Complete(ctx); err != nil {
		w.Fatal(err)
	}
	synctest.Wait()
	for sender, n := range last {
		if n != calls {
			w.Errorf("the last call of goroutine %d is %d, want %d", sender, n, calls)
		}
	}
}
