package meter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3/exc"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
)

const ms = time.Millisecond

// The semantic conventions begin at 5 ms, which is long for a call: three more boundaries show the short ones.
var bounds = [...]time.Duration{
	ms / 10, ms / 2, ms, 5 * ms, 10 * ms, 25 * ms, 50 * ms, 75 * ms, 100 * ms, 250 * ms, 500 * ms, 750 * ms,
	1000 * ms, 2500 * ms, 5000 * ms, 7500 * ms, 10000 * ms,
}

// Bounds returns the inclusive upper bounds of the buckets, in seconds. A last bucket has all longer calls.
func Bounds() (all []float64) {
	for _, b := range bounds {
		all = append(all, b.Seconds())
	}
	return all
}

// ErrShed is the error of a call that was shed. Its caller was about to time out, and sees no new kind of error.
var ErrShed = fmt.Errorf("the receiver is overloaded, and shed the call shortly before its deadline: %w", context.DeadlineExceeded)

// errorTypes has the values of the attribute error.type.
var errorTypes = [...]string{"", "timeout", "canceled", "shed", "overloaded", "disconnected", "unimplemented", "failed"}

// typeOf returns the index in errorTypes for err, which may be nil.
func typeOf(err error) int {
	switch {
	case err == nil:
		return 0
	case err == ErrShed: // Only its mailbox sees it unwrapped. For callers it is a timeout.
		return 3
	case errors.Is(err, context.DeadlineExceeded):
		return 1
	case errors.Is(err, context.Canceled):
		return 2
	}
	if i := slices.Index(errorTypes[:], exc.TypeOf(err).String()); i > 0 {
		return i
	}
	return len(errorTypes) - 1
}

// A histogram counts durations without a lock. A reader may see a call in the sum before it is in its bucket.
type histogram struct {
	sum       atomic.Uint64 // nanoseconds, as the bits of a float64: an integer would overflow after 292 years of subscriptions
	longest   atomic.Int64
	shortest  atomic.Int64 // subtracted from math.MaxInt64, so that it only grows, too
	buckets   [len(bounds) + 1]atomic.Uint64
	exemplars [len(bounds) + 1]atomic.Pointer[Exemplar]
}

// An Exemplar is the latest call of a bucket that had a sampled span.
type Exemplar struct {
	Span trace.SpanContext
	Took time.Duration
	At   time.Time
}

func (h *histogram) add(took time.Duration, span trace.Span) {
	for sum := h.sum.Load(); !h.sum.CompareAndSwap(sum, math.Float64bits(math.Float64frombits(sum)+float64(took))); {
		sum = h.sum.Load()
	}
	raise(&h.longest, int64(took))
	raise(&h.shortest, math.MaxInt64-int64(took))
	i := 0
	for i < len(bounds) && took > bounds[i] {
		i++
	}
	h.buckets[i].Add(1)
	if span != nil && span.SpanContext().IsSampled() {
		h.exemplars[i].Store(&Exemplar{span.SpanContext(), took, time.Now()})
	}
}

func raise(x *atomic.Int64, to int64) {
	for old := x.Load(); to > old && !x.CompareAndSwap(old, to); {
		old = x.Load()
	}
}

// A Point is the state of one histogram: all calls so far that have the same attributes.
type Point struct {
	Attributes        attribute.Set
	Method, ErrorType string // two of the attributes
	Count             uint64
	Buckets           []uint64 // see Bounds
	Sum, Min, Max     float64  // in seconds
	Exemplars         []Exemplar
}

// Points returns the histograms of one side that have calls. It needs Config.Counts.
func (m *Meter) Points(side Side) (all []Point) {
	m.mu.Lock()
	series := slices.Collect(maps.Values(m.series))
	m.mu.Unlock()
	for _, s := range series {
		for i, errorType := range errorTypes {
			o := s.byOutcome[i].Load()
			if o == nil {
				continue
			}
			p := Point{Attributes: o.attributes, Method: s.name, ErrorType: errorType}
			if o.sides[side].read(&p); p.Count > 0 {
				all = append(all, p)
			}
		}
	}
	return all
}

func (h *histogram) read(p *Point) {
	p.Buckets = make([]uint64, len(h.buckets))
	for i := range h.buckets {
		p.Buckets[i] = h.buckets[i].Load()
		p.Count += p.Buckets[i]
		if x := h.exemplars[i].Load(); x != nil {
			p.Exemplars = append(p.Exemplars, *x)
		}
	}
	p.Sum = math.Float64frombits(h.sum.Load()) / 1e9
	p.Min, p.Max = time.Duration(math.MaxInt64-h.shortest.Load()).Seconds(), time.Duration(h.longest.Load()).Seconds()
}
