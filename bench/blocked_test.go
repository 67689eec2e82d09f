package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// asBlocker is the environment variable that makes the test binary host blockers. Its value is "sleeps" or "computes".
const asBlocker = "VATWORK_BENCH_BLOCKER"

// A blocker's Add takes the given number of milliseconds.
type blocker struct {
	wire.CounterServer
	computes bool
}

func (b blocker) Add(_ context.Context, millis uint32) error {
	end := time.Now().Add(time.Duration(millis) * time.Millisecond)
	for b.computes && time.Now().Before(end) {
	}
	time.Sleep(time.Until(end))
	return nil
}

// serveBlockers prints a vat's ID and address, and serves until standard input ends.
func serveBlockers(x blocker) error {
	network, err := transport.ListenPlain("127.0.0.1:0", "host", transport.Config{})
	if err != nil {
		return err
	}
	v, err := vat.New(vat.Config{Network: network, Offer: wire.CountersFunc(func(ctx context.Context) (wire.Counter, error) {
		return vat.Give(ctx, wire.NewCounter(x)), nil
	})})
	if err != nil {
		return err
	}
	fmt.Println(v.ID(), v.Addrs()[0])
	_, err = io.Copy(io.Discard, os.Stdin)
	return errors.Join(err, kernel.Of(v).Abort())
}

// BenchmarkBesideBlocked measures a call while another object's method takes 40 ms on the goroutine that reads their connection,
// after a few or many quick calls. Each round has a new object, because one that has been slow gets another goroutine at once.
// The host is another process, so that the caller's threads don't watch its timers.
func BenchmarkBesideBlocked(b *testing.B) {
	for _, way := range []string{"sleeps", "computes"} {
		for _, earlier := range []int{2, 300} {
			b.Run(fmt.Sprintf("%s/earlier=%d", way, earlier), func(b *testing.B) { besideBlocked(b, way, earlier) })
		}
	}
}

func besideBlocked(b *testing.B, way string, earlier int) {
	ctx := b.Context()
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	host := exec.Command(os.Args[0])
	host.Env, host.Stderr = append(os.Environ(), asBlocker+"="+way), os.Stderr
	in, err := host.StdinPipe()
	check(err)
	out, err := host.StdoutPipe()
	check(errors.Join(err, host.Start()))
	defer func() { check(errors.Join(in.Close(), host.Wait())) }()
	var id transport.VatID
	var address string
	_, err = fmt.Fscan(out, &id, &address)
	check(err)

	counters := vat.Bootstrap[wire.Counters](ctx, startPlain(b, "client", vat.Config{}), id, address)
	other := counters.Spawn(ctx)
	var latencies []time.Duration
	for b.Loop() {
		blocked := counters.Spawn(ctx)
		for range earlier {
			check(blocked.Add(ctx, 0))
		}
		wait := vat.Start(ctx, func(ctx context.Context) error { return blocked.Add(ctx, 40) })
		time.Sleep(200 * time.Microsecond)
		start := time.Now()
		check(other.Add(ctx, 0))
		latencies = append(latencies, time.Since(start))
		check(wait())
		blocked.Release()
	}
	slices.Sort(latencies)
	b.ReportMetric(float64(latencies[len(latencies)/2].Microseconds()), "p50-µs")
	b.ReportMetric(float64(latencies[len(latencies)*99/100].Microseconds()), "p99-µs")
}
