//go:build unix

package saved_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	. "github.com/vatwork/vatwork/saved"
)

type countingSink struct{ items *atomic.Int32 }

func (s countingSink) Write(context.Context, []byte) error { s.items.Add(1); return nil }

// TestItemOfRepeatedMethod has a method that can run again send a stream item to a durable object. That takes Send. An item to
// another object may cause a write.
func TestItemOfRepeatedMethod(t *testing.T) {
	fileDepot(t, func(d *depot) {
		var items atomic.Int32
		sinks := Declare[files.Sink, walletapi.Funds]("sink")
		open := func(context.Context, walletapi.Funds) (files.SinkServer, error) { return countingSink{&items}, nil }
		d.kinds = append(d.kinds, Implement(sinks, files.SinkMethods, open))
		d.deploy()
		write := func(ctx context.Context) error { return sinks.At(d.host(), "log").Write(ctx, nil) }
		rerunners["keyed call"](d, "a", func(ctx context.Context, _ *purse) error {
			fixture.WantError(d.T, write(ctx), "use saved.Send")
			return StartWrite(ctx, Send(write))
		})
		if time.Sleep(time.Second); items.Load() != 1 {
			d.Errorf("%d items have arrived, want 1", items.Load())
		}

		credit := d.script(addOne)
		clerk := files.SinkFunc(func(ctx context.Context, _ []byte) error { return d.at("payee").Run(ctx, credit) })
		rerunners["keyed call"](d, "b", func(ctx context.Context, _ *purse) error { return clerk.Write(ctx, nil) })
		time.Sleep(time.Second)
		d.wantCents("payee", 1)
	})
}
