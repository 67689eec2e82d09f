package ref_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/vat"
)

// TestStreamsNeedNoAdmission sends several streams to a busy object, with more calls than its Admission allows. None of them fails, and the
// object still admits other calls.
func TestStreamsNeedNoAdmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for timers of the vats
		const streams, calls = 3, 2000
		var written atomic.Int32
		free := make(chan struct{})
		p := newActorPair(t, &shop{
			greet: func(context.Context, string) (string, error) { <-free; return "", nil },
			write: func([]byte) error { written.Add(1); return nil },
		}, vat.Config{})
		var waits []func() error
		begin := func(f func(context.Context) error) {
			waits = append(waits, vat.Start(t.Context(), f))
			time.Sleep(time.Second) // until its calls have arrived
		}
		greet := func(ctx context.Context) error { _, err := callGreet(ctx, p.shop, ""); return err }
		begin(greet)
		for i := range streams {
			// Each stream gets its own vat. Streams of one vat share a flow control limit, so Start could block on the second.
			writer := startIn(t, p.network, fmt.Sprint("writer", i), vat.Config{})
			x := vat.Bootstrap[anyShop](t.Context(), writer, p.server.ID(), p.server.Addrs()...).Ref
			begin(func(ctx context.Context) error {
				for range calls {
					if err := callWrite(ctx, x, nil); err != nil {
						return err
					}
				}
				return x.WaitStreaming(ctx)
			})
		}
		begin(greet)
		close(free)
		for i, wait := range waits {
			if err := wait(); err != nil {
				t.Errorf("call or stream %d = %v", i, err)
			}
		}
		if n := written.Load(); n != streams*calls {
			t.Errorf("%d streaming calls have run, want %d", n, streams*calls)
		}
	})
}
