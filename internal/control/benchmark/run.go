package benchmark

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// Bounds of one measurement.
const (
	MaxCallers  = 1024
	MaxDuration = time.Minute
)

// payload is what each call sends, and gets back.
var payload = make([]byte, 16)

// A run implements RunServer.
type run struct {
	broker          Broker
	direct, proxied Target
}

// Prepare returns a run with v as the recipient, for the results of the method with ctx.
func Prepare(ctx context.Context, v *vat.Vat, introducer, host transport.VatID) (Run, error) {
	if introducer == host || introducer == v.ID() || host == v.ID() {
		return Run{}, errors.New("a handoff needs three different nodes: this one as the recipient, an introducer and a host")
	}
	at := vat.Bootstrap[Member](ctx, v, introducer)
	defer at.Release()
	r := &run{broker: at.NewBroker(ctx, string(host))}
	r.proxied = r.broker.Proxy(ctx)
	r.direct, _ = r.broker.Get(ctx)
	err := r.broker.Resolve(ctx)
	if err == nil {
		err = errors.Join(r.direct.Resolve(ctx), r.proxied.Resolve(ctx))
	}
	if err == nil && vat.HostOf(v, r.direct) != host {
		err = errors.New("this node cannot connect to the host, so its calls go through the introducer: vatnode ping says why")
	}
	if err != nil {
		r.Shutdown()
		return Run{}, err
	}
	return vat.Give(ctx, NewRun(r)), nil
}

func (r *run) Shutdown() {
	r.broker.Release()
	r.direct.Release()
	r.proxied.Release()
}

func (r *run) do(ctx context.Context, op Operation) (err error) {
	target := r.direct
	switch op {
	case OperationProxiedCall:
		target = r.proxied
	case OperationHandoff:
		var wait func() (uint32, error)
		target, wait = r.broker.Get(ctx)
		defer target.Release()
		if _, err := wait(); err != nil { // A call before that would go through the introducer.
			return err
		}
	}
	_, err = target.Echo(ctx, payload)
	return err
}

func (r *run) Measure(ctx context.Context, op Operation, callers uint16, nanoseconds uint64) (Result, error) {
	if op > OperationProxiedCall || callers == 0 || callers > MaxCallers || nanoseconds > uint64(MaxDuration) {
		return Result{}, fmt.Errorf("want a known operation, 1 to %d callers, and at most %v", MaxCallers, MaxDuration)
	}
	vat.Go(ctx)
	// The callers are no part of this method: they don't block its object, and don't pass its deadline on.
	calling, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	defer context.AfterFunc(ctx, func() { fail(context.Cause(ctx)) })()
	var (
		latencies histogram
		running   sync.WaitGroup
	)
	began := time.Now()
	for range callers {
		running.Go(func() {
			for last := time.Since(began); ; {
				if err := r.do(calling, op); err != nil {
					fail(err)
					return
				}
				now := time.Since(began)
				latencies.add(now - last)
				if last = now; now >= time.Duration(nanoseconds) {
					return
				}
			}
		})
	}
	running.Wait()
	return Result{
		Count: latencies.count.Load(), Nanoseconds: uint64(time.Since(began)), P50: latencies.quantile(0.5), P99: latencies.quantile(0.99),
	}, context.Cause(calling)
}

// A histogram counts durations of up to 18 minutes, with an error of 1%.
type histogram struct {
	count   atomic.Uint64
	buckets [40 * bucketsPerDoubling]atomic.Uint64
}

const bucketsPerDoubling = 35

func (h *histogram) add(d time.Duration) {
	h.buckets[min(int(math.Log2(float64(max(d, 1)))*bucketsPerDoubling), len(h.buckets)-1)].Add(1)
	h.count.Add(1)
}

// quantile returns the nanoseconds that the share q of the durations doesn't exceed.
func (h *histogram) quantile(q float64) uint64 {
	rank, seen := uint64(math.Ceil(q*float64(h.count.Load()))), uint64(0)
	for i := range h.buckets {
		if seen += h.buckets[i].Load(); seen >= rank {
			return uint64(math.Exp2((float64(i) + 0.5) / bucketsPerDoubling))
		}
	}
	return 0
}
