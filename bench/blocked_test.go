package main

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/vat"
)

// A blocker's Add blocks until it is released.
type blocker struct {
	wire.CounterServer
	began, released chan struct{}
}

func (b blocker) Add(context.Context, uint32) error {
	b.began <- struct{}{}
	<-b.released
	return nil
}

// BenchmarkBesideBlocked measures a call while the method of another object blocks the goroutine that reads their connection.
// Each round has a new object, because one that has been slow gets another goroutine at once.
func BenchmarkBesideBlocked(b *testing.B) {
	ctx, x := b.Context(), blocker{began: make(chan struct{}), released: make(chan struct{})}
	host := startPlain(b, "host", vat.Config{Offer: wire.CountersFunc(func(context.Context) (wire.Counter, error) {
		return wire.NewCounter(x), nil
	})})
	counters := vat.Bootstrap[wire.Counters](ctx, startPlain(b, "client", vat.Config{}), host.ID(), host.Addrs()...)
	next := func() wire.Counter {
		c := counters.Spawn(ctx)
		if err := c.Resolve(ctx); err != nil {
			b.Fatal(err)
		}
		return c
	}
	var latencies []time.Duration
	for b.Loop() {
		blocked := next()
		wait := vat.Start(ctx, func(ctx context.Context) error { return blocked.Add(ctx, 1) })
		<-x.began
		start := time.Now()
		next().Release()
		latencies = append(latencies, time.Since(start))
		x.released <- struct{}{}
		if err := wait(); err != nil {
			b.Fatal(err)
		}
		blocked.Release()
	}
	slices.Sort(latencies)
	b.ReportMetric(float64(latencies[len(latencies)/2].Microseconds()), "p50-µs")
	b.ReportMetric(float64(latencies[len(latencies)*99/100].Microseconds()), "p99-µs")
}
