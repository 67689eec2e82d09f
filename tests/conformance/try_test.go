package conformance

import (
	"context"
	"errors"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

// TestTryOneWay runs the workloads with vat.TryOneWay. The senders repeat a refused message, so the usual verdicts also show
// that it hasn't run, and that room comes back.
func TestTryOneWay(t *testing.T) {
	longtests.Slow(t)
	cells := variantCells(t, tryRules, func(all []set) []set { return longtests.Pick(share(thin(all), 0, 6), all) })
	simulateAll(t, cells, func(w *world) { w.isTrying = true })
}

// sendOneWay sends a one-way message with send.
func (s *sender) sendOneWay(ctx context.Context, send func(context.Context) error) error {
	if !s.isTrying {
		return send(vat.OneWay(ctx))
	}
	for pause := time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		began := time.Now()
		err := send(vat.TryOneWay(ctx))
		if waited := time.Since(began); waited > 50*time.Millisecond && !s.cell.has(durableSender) { // That waits for its writes.
			s.violated("TryOneWay has waited for %v", waited)
		}
		if exc.TypeOf(err) != exc.Overloaded || s.ctx.Err() != nil {
			return err
		}
		if !errors.Is(err, vat.NotRun) && !s.cell.has(pipelined|handedOff) { // That reference is the result of a call, which may have run.
			s.violated("a refusal lacks NotRun: %v", err)
		}
		s.sleep(pause)
	}
}
