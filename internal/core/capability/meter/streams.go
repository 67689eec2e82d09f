package meter

import (
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
)

// maxPause is how long a stream can pause before its span ends. No event marks the end of a stream.
const maxPause = 10 * time.Second

// A peer can begin any number of streams.
const maxStreams = 4096 // streams that are traced as one span each; beyond: each call gets its own span

// streams has the open streams of a Meter.
type streams struct {
	mu   sync.Mutex // guards what follows, and the streams
	open map[streamKey]*stream
}

// A streamKey identifies a stream by what its calls have in common.
type streamKey struct {
	method *Method
	within trace.SpanID // the span that the calls are made in; zero if there is none
	calls  any          // the argument stream of Start
}

// A stream has one sampling decision and at most one span for all its calls.
type stream struct {
	key     streamKey
	trace   Trace
	span    trace.Span  // nil if it isn't sampled
	timer   *time.Timer // ends the stream after a pause
	calls   int
	checked int // calls when timer last fired; only for a stream without a span
	running int
	failed  int
	latest  time.Time // when the latest call ended
}

// join is Start for a streaming call. It reports false if there are too many streams.
func (x *Method) join(ctx context.Context, parent Trace, side Side, calls any) (_ Trace, _ Span, isJoined bool) {
	m, k := x.meter, streamKey{method: x, calls: calls}
	if parent.span != nil {
		k.within = parent.span.SpanContext().SpanID()
	}
	m.streams.mu.Lock()
	defer m.streams.mu.Unlock()
	s := m.streams.open[k]
	if s == nil {
		if len(m.streams.open) >= maxStreams {
			return parent, Span{}, false
		}
		t, first := x.start(ctx, parent, side)
		s = &stream{key: k, trace: t, span: first.span}
		s.timer = time.AfterFunc(maxPause, func() { m.endIfPaused(s) })
		m.streams.open[k] = s
	}
	s.calls++
	if s.span == nil {
		return s.trace, Span{}, true
	}
	s.running++
	return s.trace, Span{span: s.span, stream: s, IsNew: s.calls == 1}, true
}

// leave records that a call has ended with err.
func (m *Meter) leave(s *stream, err error) {
	m.streams.mu.Lock()
	defer m.streams.mu.Unlock()
	s.running--
	s.latest = time.Now()
	s.timer.Reset(maxPause)
	if err == nil {
		return
	}
	if s.failed++; s.failed == 1 {
		fail(s.span, err)
	}
}

// endIfPaused ends a stream, unless another call has begun or Flush has ended it.
func (m *Meter) endIfPaused(s *stream) {
	m.streams.mu.Lock()
	defer m.streams.mu.Unlock()
	switch {
	case s.running > 0 || m.streams.open[s.key] != s:
	case s.span == nil && s.checked != s.calls: // Its calls don't leave.
		s.checked = s.calls
		s.timer.Reset(maxPause)
	default:
		m.endLocked(s)
	}
}

// endLocked ends a stream and its span. The caller must hold streams.mu.
func (m *Meter) endLocked(s *stream) {
	delete(m.streams.open, s.key)
	s.timer.Stop()
	if s.span == nil {
		return
	}
	s.span.SetAttributes(attribute.Int("vatwork.stream.calls", s.calls), attribute.Int("vatwork.stream.errors", s.failed))
	if s.running > 0 {
		s.latest = time.Now()
	}
	s.span.End(trace.WithTimestamp(s.latest))
}

// Flush ends the spans of all streams.
func (m *Meter) Flush() {
	m.streams.mu.Lock()
	defer m.streams.mu.Unlock()
	for _, s := range m.streams.open {
		m.endLocked(s)
	}
}
