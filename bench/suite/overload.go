package suite

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/vatwork/vatwork/bench/systems"
)

const (
	overloadTimeout = 250 * time.Millisecond
	// overloadWarmUp lets the queue grow beyond the timeout. At 1.5 times the capacity, that takes three timeouts.
	overloadWarmUp = 4 * overloadTimeout
)

// setUpOverload adds servers that run one call at a time, at several multiples of their capacity.
func setUpOverload(ctx context.Context, s *benchRun) {
	for _, x := range []struct{ system, shownAs *systems.System }{{systems.VatworkBusy, systems.Vatwork}, {systems.GRPCMutex, systems.GRPC}} {
		c := s.connect(ctx, role{System: x.system.Name, Transport: systems.TLS}, 2)
		for _, load := range []float64{0.5, 1, 1.5, 3, 10} {
			row := c.row
			row.System, row.Mode, row.Offered = x.shownAs.Name, fmt.Sprintf("%g × capacity", load), load/systems.BusyTime.Seconds()
			s.add(subject{row: row, whole: func(ctx context.Context) (round, error) {
				r := offer(ctx, c.op, row.Offered, min(overloadWarmUp, s.cfg.For), s.cfg.For)
				return r, c.op(ctx) // The server has to be alive, and is idle afterwards.
			}})
		}
	}
}

// offer calls op at random times, whether or not earlier calls have returned. The round has those of the calls during d that were
// answered in time. The same load goes on for margin before and after them.
func offer(ctx context.Context, op func(context.Context) error, perSecond float64, margin, d time.Duration) round {
	var calls sync.WaitGroup
	var mu sync.Mutex
	r, from := round{Wall: d}, time.Now().Add(margin)
	for _, at := range slices.Concat(arrivals(perSecond, -margin, margin), arrivals(perSecond, 0, d), arrivals(perSecond, d, min(margin, overloadTimeout))) {
		if ctx.Err() != nil {
			break
		}
		due := from.Add(at) // If this process is late, that counts against the call.
		time.Sleep(time.Until(due))
		calls.Go(func() {
			ctx, cancel := context.WithDeadline(ctx, due.Add(overloadTimeout))
			defer cancel()
			err := op(ctx)
			if took := time.Since(due); err == nil && took <= overloadTimeout && at >= 0 && at < d {
				mu.Lock()
				defer mu.Unlock()
				r.Latencies = append(r.Latencies, took)
			}
		})
	}
	calls.Wait()
	return r
}

// arrivals returns sorted random times in the span that begins at from. Their number isn't random, so that all systems get the same.
func arrivals(perSecond float64, from, span time.Duration) []time.Duration {
	times := make([]time.Duration, int(perSecond*span.Seconds()))
	for i := range times {
		times[i] = from + rand.N(span)
	}
	slices.Sort(times)
	return times
}

// summarizeOffered is like summarize for rounds of offer, which may be empty. The latencies are those of all rounds.
func summarizeOffered(row Row, rounds []round) Row {
	var rates []float64
	var all []time.Duration
	for _, r := range rounds {
		rates, all = append(rates, float64(len(r.Latencies))/r.Wall.Seconds()), append(all, r.Latencies...)
	}
	row.Rate, row.Rounds, row.Measured = median(rates), len(rounds), len(all)
	if last := len(all) - 1; last >= 0 {
		slices.Sort(all)
		row.P50, row.P99 = micros(all[last/2]), micros(all[last*99/100])
	}
	return row
}
