package telemetry

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// Config configures a Telemetry. Zero fields default to package otel's global providers.
type Config struct {
	TracerProvider trace.TracerProvider
	MeterProvider  metric.MeterProvider
}

// A Telemetry reports the calls of vats. Its methods are interceptors and callbacks for vat.Config.
type Telemetry struct {
	tracer trace.Tracer
	sent   metric.Float64Histogram
	served metric.Float64Histogram

	methods sync.Map // from capnp.Method to *method
	names   sync.Map // from the ids of a method to its name
	known   atomic.Int32
	other   *method // stands for the methods beyond maxMethods
	streams streams
}

// A peer can invent any number of methods.
const maxMethods = 4096 // methods that telemetry reports by name; beyond: _OTHER

// A method has the name and the attributes that are reported for each call of one method.
type method struct {
	span       string // the name of its spans
	attributes attribute.Set
	ofSpan     trace.SpanStartOption // the same attributes
	isStream   atomic.Bool           // a caller has said that its calls are streaming
}

// scope is the name of this package. Programs can filter by it.
const scope = "github.com/vatwork/vatwork/vat/telemetry"

// New returns a Telemetry.
func New(cfg Config) (*Telemetry, error) {
	if cfg.TracerProvider == nil {
		cfg.TracerProvider = otel.GetTracerProvider()
	}
	if cfg.MeterProvider == nil {
		cfg.MeterProvider = otel.GetMeterProvider()
	}
	meter := cfg.MeterProvider.Meter(scope)
	sent, err := duration(meter, "rpc.client.call.duration", "Measures the duration of an outgoing Remote Procedure Call (RPC).")
	if err != nil {
		return nil, err
	}
	served, err := duration(meter, "rpc.server.call.duration", "Measures the duration of an incoming Remote Procedure Call (RPC).")
	if err != nil {
		return nil, err
	}
	return &Telemetry{
		tracer: cfg.TracerProvider.Tracer(scope), sent: sent, served: served, other: newMethod("capnp", "_OTHER"),
		streams: streams{open: map[streamKey]*stream{}},
	}, nil
}

// duration returns a histogram. The semantic conventions begin at 5 ms, which is long for a call: three more boundaries show
// the short ones.
func duration(m metric.Meter, name, description string) (metric.Float64Histogram, error) {
	return m.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(description), metric.WithExplicitBucketBoundaries(
		0.0001, 0.0005, 0.001, 0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10))
}

func (t *Telemetry) method(m capnp.Method) *method {
	if x, ok := t.methods.Load(m); ok {
		return x.(*method)
	}
	if t.known.Load() >= maxMethods {
		return t.other
	}
	name := readable(m.String())
	x, isKnown := t.methods.LoadOrStore(m, newMethod(name, name))
	if !isKnown {
		t.known.Add(1)
		t.names.Store(capnp.Method{InterfaceID: m.InterfaceID, MethodID: m.MethodID}, name)
	}
	return x.(*method)
}

// NameOf returns the name under which a method is reported. m needs no names if t has reported a call of the method.
func (t *Telemetry) NameOf(m capnp.Method) string {
	if name, ok := t.names.Load(capnp.Method{InterfaceID: m.InterfaceID, MethodID: m.MethodID}); ok {
		return name.(string)
	}
	return readable(m.String())
}

// maxText is the most bytes of a text that are reported. A batch of spans has to fit into the requests that collectors take.
const maxText = 4 << 10

// readable makes a text, which peers may have chosen, acceptable to exporters: in UTF-8, and not too long.
func readable(text string) string {
	if len(text) > maxText {
		text = text[:maxText-len("…")] + "…"
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}

func newMethod(span, name string) *method {
	of := attribute.NewSet(attribute.String("rpc.system.name", "capnp"), attribute.String("rpc.method", name))
	return &method{span: span, attributes: of, ofSpan: trace.WithAttributes(of.ToSlice()...)}
}

// Client is a vat.ClientInterceptor.
//
// Deprecated: Use [Telemetry.Call], which makes calls faster.
func (t *Telemetry) Client(ctx context.Context, call vat.ClientCall, next vat.Sender) (*capnp.Answer, capnp.ReleaseFunc) {
	ctx, ended := t.Call(ctx, call)
	answer, release := next(ctx)
	if ended != nil {
		vat.OnDone(answer, ended)
	}
	return answer, release
}

// Call is a vat.CallHook.
func (t *Telemetry) Call(ctx context.Context, call vat.ClientCall) (context.Context, func(error)) {
	if call.IsTail {
		return withTrace(ctx), nil
	}
	began, m := time.Now(), t.method(call.Method)
	var stream any
	if call.Stream != nil {
		stream = call.Stream
	}
	ctx, r := t.begin(ctx, m, trace.SpanKindClient, stream)
	return withTrace(ctx), func(err error) {
		record(ctx, t.sent, m, began, err)
		t.end(r, err)
	}
}

// Server is a vat.ServerInterceptor.
func (t *Telemetry) Server(ctx context.Context, call vat.ServerCall, next func(context.Context) error) error {
	began, m := time.Now(), t.method(call.Method)
	if engine.BeginsStream(ctx) && m != t.other {
		m.isStream.Store(true)
	}
	var stream any
	if m.isStream.Load() {
		stream = serving{engine.ObjectOf(ctx), vat.Caller(ctx).ID}
	}
	ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier(vat.Metadata(ctx)))
	ctx, r := t.begin(ctx, m, trace.SpanKindServer, stream)
	if r.isNew && r.span.IsRecording() {
		by := vat.Caller(ctx)
		r.span.SetAttributes(attribute.String("vatwork.caller.id", string(by.ID)), attribute.String("vatwork.caller.name", readable(by.Name)))
	}
	err := errPanic
	defer func() {
		record(ctx, t.served, m, began, err)
		t.end(r, err)
	}()
	err = next(ctx)
	return err
}

// serving identifies the streaming calls of one peer on an object.
type serving struct {
	object any // see engine.ObjectOf
	by     transport.VatID
}

// errPanic is the error of a method that has not returned.
var errPanic = errors.New("the method panicked")

func (t *Telemetry) start(ctx context.Context, m *method, kind trace.SpanKind) (context.Context, trace.Span) {
	return t.tracer.Start(ctx, m.span, trace.WithSpanKind(kind), m.ofSpan)
}

// A reported is the span of a call that has not ended yet.
type reported struct {
	span   trace.Span
	isNew  bool    // it has begun the span
	stream *stream // the stream that span belongs to; nil if the call has its own span
}

// begin begins to report a call. It returns the context for the call, which has the span. Calls of one method with the same stream share a span.
// stream is nil if the call does not stream.
func (t *Telemetry) begin(ctx context.Context, m *method, kind trace.SpanKind, stream any) (context.Context, reported) {
	if stream != nil {
		if ctx, r := t.join(ctx, kind, m, stream); r.stream != nil {
			return ctx, r
		}
	}
	ctx, span := t.start(ctx, m, kind)
	return ctx, reported{span: span, isNew: true}
}

// end records that a call has ended with err.
func (t *Telemetry) end(r reported, err error) {
	if r.stream != nil {
		t.leave(r.stream, err)
		return
	}
	fail(r.span, err)
	r.span.End()
}

// fail records the error of a call, which may be nil.
func fail(span trace.Span, err error) {
	if err != nil {
		span.SetStatus(codes.Error, readable(err.Error()))
		span.SetAttributes(attribute.String("error.type", typeOf(err)))
	}
}

// Handoff reports a handoff, for vat.Config.OnHandoff. Its span is a child of the span of the call that needs the
// capability. Without such a call, there is no span.
func (t *Telemetry) Handoff(e vat.HandoffEvent) {
	ctx := propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier(e.Metadata))
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return
	}
	_, span := t.tracer.Start(ctx, "handoff", trace.WithTimestamp(e.Began), trace.WithAttributes(
		attribute.String("vatwork.host.id", string(e.Host)), attribute.String("vatwork.introducer.id", string(e.Introducer))))
	if e.Err != nil {
		fail(span, e.Err)
		span.SetAttributes(attribute.Bool("vatwork.handoff.broken", e.IsBroken))
	}
	span.End(trace.WithTimestamp(e.At))
}

// record records how long a call has taken, and how it has ended.
func record(ctx context.Context, in metric.Float64Histogram, m *method, began time.Time, err error) {
	took := time.Since(began).Seconds()
	if err == nil {
		in.Record(ctx, took, metric.WithAttributeSet(m.attributes))
		return
	}
	in.Record(ctx, took, metric.WithAttributeSet(m.attributes), metric.WithAttributes(attribute.String("error.type", typeOf(err))))
}

// typeOf returns the value of error.type for err.
func typeOf(err error) string {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.Is(err, context.Canceled):
		return "canceled"
	}
	return exc.TypeOf(err).String()
}

// withTrace adds the trace of ctx to the metadata of calls with ctx.
func withTrace(ctx context.Context) context.Context {
	c := carrier{ctx}
	propagation.TraceContext{}.Inject(ctx, &c)
	return c.Context
}

// A carrier adds metadata to its context.
type carrier struct{ context.Context }

var _ propagation.TextMapCarrier = (*carrier)(nil)

func (c *carrier) Set(key, value string) { c.Context = vat.WithMetadata(c.Context, key, value) }
func (c *carrier) Get(string) string     { return "" }
func (c *carrier) Keys() []string        { return nil }
