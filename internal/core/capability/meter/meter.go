package meter

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/vatwork/vatwork/internal/core/capability"
)

// Scope is the instrumentation scope of all spans and metrics. Programs can filter by it.
const Scope = "github.com/vatwork/vatwork/vat/telemetry"

// A Side is the caller's or the receiver's view of a call, or its wait for the receiver.
type Side uint8

const (
	Client Side = iota
	Server
	Mailbox // The error is that of a call that never began. Messages and stream items aren't counted.
)

// Instruments has the name and the description of each side's histogram.
var Instruments = [...]struct{ Name, Description string }{
	Client:  {"rpc.client.call.duration", "Measures the duration of an outgoing Remote Procedure Call (RPC)."},
	Server:  {"rpc.server.call.duration", "Measures the duration of an incoming Remote Procedure Call (RPC)."},
	Mailbox: {"vatwork.mailbox.wait", "Measures how long an incoming call waited in a mailbox, until it began or was dropped."},
}

// Config says where a Meter reports to.
type Config struct {
	Counts  bool                 // The Meter keeps histograms of its own, for Points.
	Metrics metric.MeterProvider // gets each duration, too; may be nil
	Traces  trace.TracerProvider // may be nil: then traces only pass through

	// Sampling lets the Meter skip calls without asking Traces.
	Sampling Sampling
}

// A Meter reports the calls of one or more vats. It is safe for concurrent use.
type Meter struct {
	cfg         Config
	tracer      trace.Tracer                              // may be nil
	instruments [len(Instruments)]metric.Float64Histogram // by Side; nil without Config.Metrics
	streams     streams

	methods [256]atomic.Pointer[Method] // hash table by ids; each list only grows, at its head
	known   atomic.Int32
	other   *Method // stands for the methods beyond maxMethods

	mu         sync.Mutex // guards what follows, and additions to methods
	series     map[string]*series
	isUntraced func(capnp.Method) bool // may be nil
}

// A Slot holds the Meter of a vat, if it has one. vat.Config embeds it.
type Slot struct{ meter *Meter }

func (s *Slot) slot() *Slot { return s }

// Install makes the vat that a *vat.Config configures report to m.
func Install(cfg interface{ slot() *Slot }, m *Meter) { cfg.slot().meter = m }

// In returns the Meter that was installed in s, or nil.
func In(s Slot) *Meter { return s.meter }

// A peer can invent any number of methods.
const maxMethods = 4096 // methods that telemetry reports by name; beyond: _OTHER

// A Method reports the calls of one method.
type Method struct {
	*series
	meter    *Meter
	id       capnp.Method
	next     *Method
	span     string // the name of its spans
	isTraced bool   // It has spans of its own.
	isServed atomic.Bool
}

// New returns a Meter.
func New(cfg Config) (*Meter, error) {
	m := &Meter{cfg: cfg, series: map[string]*series{}, streams: streams{open: map[streamKey]*stream{}}}
	if cfg.Traces != nil {
		m.tracer = cfg.Traces.Tracer(Scope)
	}
	if cfg.Metrics != nil {
		for side, about := range Instruments {
			h, err := cfg.Metrics.Meter(Scope).Float64Histogram(about.Name, metric.WithUnit("s"),
				metric.WithDescription(about.Description), metric.WithExplicitBucketBoundaries(Bounds()...))
			if err != nil {
				return nil, err
			}
			m.instruments[side] = h
		}
	}
	m.other = &Method{series: m.seriesLocked("_OTHER"), meter: m, span: "capnp", isTraced: m.tracer != nil}
	return m, nil
}

// OmitSpans selects methods whose calls are only counted. It doesn't affect methods that m has already reported.
func (m *Meter) OmitSpans(isUntraced func(capnp.Method) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.isUntraced = isUntraced
}

func (m *Meter) listOf(id *capnp.Method) *atomic.Pointer[Method] {
	return &m.methods[uint8(id.InterfaceID)+uint8(id.MethodID)]
}

func (x *Method) find(id *capnp.Method) *Method {
	for x != nil && x.id != *id {
		x = x.next
	}
	return x
}

// Method returns the entry for a method, which includes its names if they are known.
func (m *Meter) Method(id *capnp.Method) *Method {
	list := m.listOf(id)
	if x := list.Load().find(id); x != nil {
		return x
	}
	if m.known.Load() >= maxMethods {
		return m.other
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if x := list.Load().find(id); x != nil {
		return x
	}
	named := *id // so that id doesn't escape
	name := readable(named.String())
	x := &Method{series: m.seriesLocked(name), meter: m, id: named, next: list.Load(), span: name}
	x.isTraced = m.tracer != nil && (m.isUntraced == nil || !m.isUntraced(named))
	list.Store(x)
	m.known.Add(1)
	return x
}

// Methods returns all entries that Method has returned.
func (m *Meter) Methods() (all []*Method) {
	for i := range m.methods {
		for x := m.methods[i].Load(); x != nil; x = x.next {
			all = append(all, x)
		}
	}
	return all
}

// Expect records that an object serves these methods, before their first call. m may be nil.
func (m *Meter) Expect(methods []capability.Method) {
	if m == nil || !m.cfg.Counts {
		return
	}
	for i := range methods {
		m.Method(&methods[i].Method).markServed()
	}
}

func (x *Method) markServed() {
	if !x.isServed.Load() {
		x.isServed.Store(true)
	}
}

// IsServed reports whether an object serves the method. It needs Config.Counts.
func (x *Method) IsServed() bool { return x.isServed.Load() }

// ID returns the ids of the method, and its names if they are known.
func (x *Method) ID() capnp.Method { return x.id }

// Name returns the name under which the method is reported.
func (x *Method) Name() string { return x.name }

// NameOf returns the name under which a method is reported. id needs no names if m has reported a call of the method.
func (m *Meter) NameOf(id capnp.Method) string {
	for x := m.listOf(&id).Load(); x != nil; x = x.next {
		if x.id.InterfaceID == id.InterfaceID && x.id.MethodID == id.MethodID {
			return x.name
		}
	}
	return readable(id.String())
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

// A series has the histograms of the methods with one name. Two versions of an interface can have the same names.
type series struct {
	name      string
	ofSpan    trace.SpanStartOption                    // its attributes
	byOutcome [len(errorTypes)]atomic.Pointer[outcome] // nil until a call has ended that way
}

// An outcome has the calls of a series that have ended with one error type, or none.
type outcome struct {
	attributes attribute.Set
	options    []metric.RecordOption // the same
	sides      [len(Instruments)]histogram
}

func (m *Meter) seriesLocked(name string) *series {
	if m.series[name] == nil {
		m.series[name] = &series{name: name, ofSpan: trace.WithAttributes(attributesOf(name, "")...)}
	}
	return m.series[name]
}

func attributesOf(method, errorType string) []attribute.KeyValue {
	all := []attribute.KeyValue{attribute.String("rpc.system.name", "capnp"), attribute.String("rpc.method", method)}
	if errorType != "" {
		all = append(all, attribute.String("error.type", errorType))
	}
	return all
}

func (s *series) outcomeOf(err error) *outcome {
	i := typeOf(err)
	if o := s.byOutcome[i].Load(); o != nil {
		return o
	}
	o := &outcome{attributes: attribute.NewSet(attributesOf(s.name, errorTypes[i])...)}
	o.options = []metric.RecordOption{metric.WithAttributeSet(o.attributes)}
	s.byOutcome[i].CompareAndSwap(nil, o)
	return s.byOutcome[i].Load()
}

// Count records a call that has no span. err may be nil.
func (x *Method) Count(side Side, took time.Duration, err error) { x.count(side, took, err, nil) }

// count records a call. Its span, which may be nil, becomes an exemplar.
func (x *Method) count(side Side, took time.Duration, err error, span trace.Span) {
	o := x.outcomeOf(err)
	if x.meter.cfg.Counts {
		o.sides[side].add(took, span)
		if side == Mailbox {
			x.markServed()
		}
	}
	if instrument := x.meter.instruments[side]; instrument != nil {
		ctx := context.Background()
		if span != nil {
			ctx = trace.ContextWithSpan(ctx, span)
		}
		instrument.Record(ctx, took.Seconds(), o.options...)
	}
}
