package meter

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/vatwork/vatwork/internal/base/errcode"
)

// A call is in one of three states. It may be part of a trace, sampled or not, whose ids travel in its metadata. It may be
// untraced: a sampler has decided against a trace, which never got ids. That travels as the constant UntracedHeader, so that
// no later call begins a trace, and messages can share a batch. Or nothing is decided yet.

// UntracedHeader is the metadata key of an untraced call. Its value is empty.
const UntracedHeader = "vatwork-untraced"

// Sampling describes the sampler of Config.Traces. The zero value knows nothing, and asks the sampler about every call.
type Sampling struct {
	// SkipsRoots is the share of new traces that the Meter drops itself. The sampler must accept the others.
	SkipsRoots float64
	// SkipsUnsampled is true if the sampler never samples the child of an unsampled span.
	SkipsUnsampled bool
}

// UntracedKey is the context key of a value that is not nil if calls with the context are untraced, unless it has a span.
type UntracedKey struct{}

// noSpan is the span of a context without one. Comparing with it is cheaper than copying out its SpanContext.
var noSpan = trace.SpanFromContext(context.Background())

// validSpan returns the span of ctx if it belongs to a trace, or nil.
func validSpan(ctx context.Context) trace.Span {
	if span := trace.SpanFromContext(ctx); span != noSpan && span.SpanContext().IsValid() {
		return span
	}
	return nil
}

// A Trace is the tracing state of a context, without its other values. The zero value is undecided.
type Trace struct {
	span       trace.Span // may be nil
	IsUntraced bool
}

// TraceOf returns the tracing state of ctx.
func TraceOf(ctx context.Context) Trace {
	if span := validSpan(ctx); span != nil {
		return Trace{span: span}
	}
	return Trace{IsUntraced: ctx.Value(UntracedKey{}) != nil}
}

// AddTo returns ctx, which is undecided, with the state t.
func (t Trace) AddTo(ctx context.Context) context.Context {
	switch {
	case t.span != nil:
		return trace.ContextWithSpan(ctx, t.span)
	case t.IsUntraced:
		return context.WithValue(ctx, UntracedKey{}, true)
	}
	return ctx
}

// HasIDs reports whether t is part of a trace.
func (t Trace) HasIDs() bool { return t.span != nil }

// IsDecided reports whether t is part of a trace, or untraced.
func (t Trace) IsDecided() bool { return t.span != nil || t.IsUntraced }

// ID returns the ID of t's trace in hexadecimal, or "".
func (t Trace) ID() string {
	if t.span == nil {
		return ""
	}
	return t.span.SpanContext().TraceID().String()
}

// IsSampled reports whether t is part of a sampled trace.
func (t Trace) IsSampled() bool { return t.span != nil && t.span.SpanContext().IsSampled() }

// Headers returns the W3C Trace Context of t, which has ids, as alternating keys and values.
func (t Trace) Headers() []string {
	pairs := make(carrier, 0, 4)
	propagation.TraceContext{}.Inject(t.AddTo(context.Background()), &pairs)
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i] == "tracestate" {
			pairs[i+1] = cutTraceState(pairs[i+1])
		}
	}
	return pairs
}

// A caller chooses its trace state, and that must not use up the room for metadata in the calls and messages that it causes. W3C
// Trace Context asks for at least this much.
const maxTraceState = 512 // bytes of a tracestate header that a method's calls and messages pass on; beyond: entries are dropped

// longTraceEntry is the length beyond which W3C Trace Context drops an entry first.
const longTraceEntry = 128

// cutTraceState drops entries until the rest fits into maxTraceState: first long ones, and then any. Both go from the end, because
// the first entries are the most recent.
func cutTraceState(state string) string {
	if len(state) <= maxTraceState {
		return state
	}
	entries, size := strings.Split(state, ","), len(state)
	for _, limit := range []int{longTraceEntry, 0} {
		for i := len(entries) - 1; i >= 0 && size > maxTraceState; i-- {
			if len(entries[i]) > limit {
				size -= len(entries[i]) + len(",")
				entries = slices.Delete(entries, i, i+1)
			}
		}
	}
	return strings.Join(entries, ",")
}

// TraceIn returns the tracing state of a call with the given metadata.
func TraceIn(metadata []string) (t Trace) {
	for i := 0; i+1 < len(metadata); i += 2 {
		switch metadata[i] {
		case UntracedHeader:
			t.IsUntraced = true
		case "traceparent":
			if span := validSpan(propagation.TraceContext{}.Extract(context.Background(), new(carrier(metadata)))); span != nil {
				return Trace{span: span}
			}
		}
	}
	return t
}

// A carrier has metadata as alternating keys and values.
type carrier []string

func (c *carrier) Set(key, value string) { *c = append(*c, key, value) }
func (c *carrier) Keys() []string        { return nil }

func (c *carrier) Get(key string) string {
	for i := 0; i+1 < len(*c); i += 2 {
		if (*c)[i] == key {
			return (*c)[i+1]
		}
	}
	return ""
}

// A Span is the span of a call that has not ended yet. The zero value stands for a call without one.
type Span struct {
	span   trace.Span
	stream *stream // that span belongs to; nil if the call has a span of its own
	IsNew  bool    // The call has begun the span.
}

// IsZero reports whether the call has no span.
func (s Span) IsZero() bool { return s.span == nil }

// MayTrace reports whether a call with the state parent can get a span. If not, the state passes on unchanged.
func (x *Method) MayTrace(parent Trace) bool {
	isUnsampled := parent.IsUntraced || parent.span != nil && !parent.IsSampled()
	return x.isTraced && !(isUnsampled && x.meter.cfg.Sampling.SkipsUnsampled)
}

// Start begins the span of a call for which MayTrace is true, and returns the state for what the call causes. ctx is only for
// the sampler and span processors. Calls with the same stream share a span. stream is nil if the call does not stream.
func (x *Method) Start(ctx context.Context, parent Trace, side Side, stream any) (Trace, Span) {
	if stream != nil {
		if t, s, isJoined := x.join(ctx, parent, side, stream); isJoined {
			return t, s
		}
	}
	return x.start(ctx, parent, side)
}

var spanKinds = [...]trace.SpanStartOption{
	Client: trace.WithSpanKind(trace.SpanKindClient),
	Server: trace.WithSpanKind(trace.SpanKindServer),
}

func (x *Method) start(ctx context.Context, parent Trace, side Side) (Trace, Span) {
	switch skips := x.meter.cfg.Sampling.SkipsRoots; {
	case parent.IsUntraced:
		ctx = trace.ContextWithRemoteSpanContext(ctx, newUnsampled())
	case parent.span != nil:
		ctx = parent.AddTo(ctx)
	case skips > 0 && rand.Float64() < skips:
		return Trace{IsUntraced: true}, Span{}
	}
	_, span := x.meter.tracer.Start(ctx, x.span, spanKinds[side], x.ofSpan)
	t := parent
	if span.SpanContext().IsValid() {
		t = Trace{span: span}
	}
	if !span.IsRecording() {
		return t, Span{}
	}
	return t, Span{span: span, IsNew: true}
}

// newUnsampled makes up the parent of an untraced call. No sampler that compares trace ids with a ratio accepts it.
func newUnsampled() trace.SpanContext {
	var c trace.SpanContextConfig
	binary.BigEndian.PutUint64(c.TraceID[:], rand.Uint64())
	binary.BigEndian.PutUint64(c.TraceID[8:], rand.Uint64()|0xffffff<<40)
	binary.BigEndian.PutUint64(c.SpanID[:], rand.Uint64()|1)
	return trace.NewSpanContext(c)
}

// SetCaller adds the calling vat to a server span.
func (s Span) SetCaller(id, name string) {
	s.span.SetAttributes(attribute.String("vatwork.caller.id", id), attribute.String("vatwork.caller.name", readable(name)))
}

// End records a call, and ends its span, which may be zero. err may be nil.
func (x *Method) End(side Side, s Span, took time.Duration, err error) {
	x.count(side, took, err, s.span)
	switch {
	case s.stream != nil:
		x.meter.leave(s.stream, err)
	case s.span != nil:
		fail(s.span, err)
		s.span.End()
	}
}

// fail records the error of a call, which may be nil. Spans leave the cluster, so they get the text for outsiders.
func fail(span trace.Span, err error) {
	if err != nil {
		span.SetStatus(codes.Error, readable(errcode.PublicText(err)))
		span.SetAttributes(attribute.String("error.type", errorTypes[typeOf(err)]))
	}
}

// SetKind adds the kind of a durable object to the span of the method with ctx. Its key may be personal data.
func SetKind(ctx context.Context, kind string) {
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		span.SetAttributes(attribute.String("vatwork.object.kind", kind))
	}
}

// A Step is a span for work that the runtime does on behalf of a method.
type Step struct{ span trace.Span }

// BeginStep begins a child of the span of the method with ctx. It returns nil unless that span is recorded.
func BeginStep(ctx context.Context, name string) *Step {
	parent := trace.SpanFromContext(ctx)
	if !parent.IsRecording() {
		return nil
	}
	_, span := parent.TracerProvider().Tracer(Scope).Start(trace.ContextWithSpan(context.Background(), parent), name)
	return &Step{span}
}

// End ends the step. s and err may be nil.
func (s *Step) End(at time.Time, err error) {
	if s != nil {
		fail(s.span, errcode.Private(err)) // It comes straight from a database.
		s.span.End(trace.WithTimestamp(at))
	}
}

// A Handoff is an attempt to accept a capability from a third vat.
type Handoff struct {
	Host, Introducer string
	Began, Ended     time.Time
	Err              error
	IsBroken         bool
	Metadata         map[string]string // of the call that needs the capability
}

// Handoff reports h as a child of the span of its call. Without such a span, it reports nothing.
func (m *Meter) Handoff(h Handoff) {
	ctx := propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier(h.Metadata))
	if m.tracer == nil || validSpan(ctx) == nil {
		return
	}
	_, span := m.tracer.Start(ctx, "handoff", trace.WithTimestamp(h.Began), trace.WithAttributes(
		attribute.String("vatwork.host.id", h.Host), attribute.String("vatwork.introducer.id", h.Introducer)))
	if h.Err != nil {
		fail(span, h.Err)
		span.SetAttributes(attribute.Bool("vatwork.handoff.broken", h.IsBroken))
	}
	span.End(trace.WithTimestamp(h.Ended))
}

// TraceValues holds the values that TraceOf reads, for a long-lived context whose parents are slow to search.
type TraceValues struct{ span, untraced any }

// TraceValuesOf returns the values of ctx.
func TraceValuesOf(ctx context.Context) TraceValues {
	return TraceValues{ctx.Value(spanKey), ctx.Value(UntracedKey{})}
}

// Lookup returns the context's value for key, or reports false if v doesn't cover that key.
func (v *TraceValues) Lookup(key any) (value any, ok bool) {
	if _, isUntracedKey := key.(UntracedKey); isUntracedKey {
		return v.untraced, true
	}
	return v.span, key == spanKey
}

// spanKey is OpenTelemetry's context key for the current span, which it doesn't export.
var spanKey = func() any {
	r := &keyRecorder{Context: context.Background()}
	trace.SpanFromContext(r)
	return r.key
}()

type keyRecorder struct {
	context.Context
	key any
}

func (r *keyRecorder) Value(key any) any {
	r.key = key
	return nil
}
