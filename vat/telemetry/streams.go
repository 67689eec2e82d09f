package telemetry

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

// streams has the open streams of a Telemetry.
type streams struct {
	mu   sync.Mutex // guards what follows, and the streams
	open map[streamKey]*stream
}

// A streamKey identifies a stream by what its calls have in common.
type streamKey struct {
	method *method
	within trace.SpanID // the span that the calls are made in; zero if there is none
	calls  any          // the argument stream of begin
}

// A stream has one span for all its calls.
type stream struct {
	key     streamKey
	span    trace.Span
	timer   *time.Timer // ends the stream after a pause
	calls   int
	running int
	failed  int
	latest  time.Time // when the latest call ended
}

// join is begin for a streaming call. It returns no stream if there are too many.
func (t *Telemetry) join(ctx context.Context, kind trace.SpanKind, m *method, calls any) (context.Context, reported) {
	t.streams.mu.Lock()
	defer t.streams.mu.Unlock()
	k := streamKey{m, trace.SpanContextFromContext(ctx).SpanID(), calls}
	s := t.streams.open[k]
	if s == nil {
		if len(t.streams.open) >= maxStreams {
			return ctx, reported{}
		}
		s = &stream{key: k}
		_, s.span = t.start(ctx, m, kind)
		s.timer = time.AfterFunc(maxPause, func() { t.endIfPaused(s) })
		t.streams.open[k] = s
	}
	s.calls++
	s.running++
	return trace.ContextWithSpan(ctx, s.span), reported{s.span, s.calls == 1, s}
}

// leave records that a call has ended with err.
func (t *Telemetry) leave(s *stream, err error) {
	t.streams.mu.Lock()
	defer t.streams.mu.Unlock()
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

// endIfPaused ends the span of a stream, unless another call has begun or Flush has ended it.
func (t *Telemetry) endIfPaused(s *stream) {
	t.streams.mu.Lock()
	defer t.streams.mu.Unlock()
	if s.running == 0 && t.streams.open[s.key] == s {
		t.endLocked(s)
	}
}

// endLocked ends the span of a stream. The caller must hold streams.mu.
func (t *Telemetry) endLocked(s *stream) {
	delete(t.streams.open, s.key)
	s.timer.Stop()
	s.span.SetAttributes(attribute.Int("vatwork.stream.calls", s.calls), attribute.Int("vatwork.stream.errors", s.failed))
	if s.running > 0 {
		s.latest = time.Now()
	}
	s.span.End(trace.WithTimestamp(s.latest))
}

// Flush ends the spans of all streams. Call it before you shut down the trace provider. Nodes do this automatically.
func (t *Telemetry) Flush() {
	t.streams.mu.Lock()
	defer t.streams.mu.Unlock()
	for _, s := range t.streams.open {
		t.endLocked(s)
	}
}
