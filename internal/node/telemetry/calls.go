package telemetry

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3"
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/resource"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/telemetry"
)

// Calls reports the calls of a vat: to a collector, if the environment names one, and to the page
// /metrics. nil reports nothing.
type Calls struct {
	ofProgram *telemetry.Telemetry
	ofNodes   *telemetry.Telemetry // for the calls of IsInternal: it counts them, and begins no traces

	page      *metric.ManualReader          // for /metrics; may be nil
	shutdowns []func(context.Context) error // of what the vat's calls go through, in this order
}

// NewCalls reports the calls of the vat called name. instance tells it apart from other vats of the same service, whose
// metrics would otherwise overwrite each other at a collector. custom is vatwork.Config.Telemetry: if it is not nil, it
// replaces the collector and the page. hasPage is true if there is a page /metrics.
func NewCalls(name, instance string, custom *telemetry.Telemetry, hasPage bool, logger *slog.Logger) (*Calls, error) {
	if custom != nil {
		return &Calls{ofProgram: custom, ofNodes: custom}, nil
	}
	// The variables may be for another program, so the vat starts even if they are wrong.
	spans, metrics := newExporters(context.Background(), logger)
	if spans == nil && metrics == nil && !hasPage {
		return nil, nil
	}
	about, err := resource.New(context.Background(),
		resource.WithAttributes(attribute.String("service.name", name), attribute.String("service.instance.id", instance)),
		resource.WithTelemetrySDK(), resource.WithFromEnv())
	if err != nil { // about still has the other attributes.
		logger.Warn("telemetry lacks attributes of OTEL_RESOURCE_ATTRIBUTES", "err", err)
	}
	c := &Calls{}
	// Package telemetry has its own limit for methods. By default, the SDK would drop their names beyond 1,999 series.
	readers := []metric.Option{metric.WithResource(about), metric.WithCardinalityLimit(0)}
	if hasPage {
		c.page = metric.NewManualReader()
		readers = append(readers, metric.WithReader(c.page))
	}
	if metrics != nil {
		readers = append(readers, metric.WithReader(metric.NewPeriodicReader(metrics)))
	}
	meter := metric.NewMeterProvider(readers...)
	cfg := telemetry.Config{TracerProvider: noop.NewTracerProvider(), MeterProvider: meter}
	if c.ofNodes, err = telemetry.New(cfg); err != nil {
		return nil, err
	}
	if spans != nil {
		tracer := trace.NewTracerProvider(trace.WithResource(about), trace.WithBatcher(spans))
		cfg.TracerProvider = tracer
		c.shutdowns = append(c.shutdowns, func(ctx context.Context) error {
			return errors.Join(tracer.Shutdown(ctx), spans.Shutdown(ctx)) // The second one ends an export that takes too long.
		})
	}
	c.shutdowns = append(c.shutdowns, meter.Shutdown)
	c.ofProgram, err = telemetry.New(cfg)
	return c, err
}

// AddTo lets a vat report its calls, including those that other interceptors refuse.
func (c *Calls) AddTo(cfg *vat.Config) {
	if c == nil {
		return
	}
	cfg.OnHandoff = c.ofProgram.Handoff
	cfg.ServerInterceptors = append([]vat.ServerInterceptor{c.server}, cfg.ServerInterceptors...)
	cfg.CallHooks = append([]vat.CallHook{c.call}, cfg.CallHooks...)
}

func (c *Calls) of(m capnp.Method) *telemetry.Telemetry {
	if IsInternal(m) {
		return c.ofNodes
	}
	return c.ofProgram
}

func (c *Calls) server(ctx context.Context, call vat.ServerCall, next func(context.Context) error) error {
	return c.of(call.Method).Server(ctx, call, next)
}

func (c *Calls) call(ctx context.Context, call vat.ClientCall) (context.Context, func(error)) {
	if call.Method.InterfaceID == vatnet.Serving_TypeID {
		return ctx, nil // A health check that succeeds can count as a call that fails.
	}
	return c.of(call.Method).Call(ctx, call)
}

// longestExport is how long Close waits for the collector.
const longestExport = 2 * time.Second

// Close exports the remaining calls, and ends the goroutines of c.
func (c *Calls) Close() error {
	if c == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), longestExport)
	defer cancel()
	c.ofProgram.Flush()
	errs := make([]error, len(c.shutdowns))
	var all sync.WaitGroup
	for i, shutdown := range c.shutdowns { // At the same time, so a collector that is down can't use up the time of another one.
		all.Go(func() { errs[i] = shutdown(ctx) })
	}
	all.Wait()
	if ctx.Err() != nil {
		return nil // The log says what is lost.
	}
	return errors.Join(errs...)
}

// byName returns the counts of methods, of which only the ids may be known, by the values of rpc_method. Two versions of an interface can have the same names, and
// Prometheus refuses a page that has a counter twice.
func (c *Calls) byName(counts map[capnp.Method]uint64) map[string]uint64 {
	sums := map[string]uint64{}
	for m, n := range counts {
		name := otherNames
		if m != (capnp.Method{}) {
			name = c.of(m).NameOf(m)
		}
		sums[name] += n
	}
	return sums
}

// collect sends the histograms, with the names that OpenTelemetry gives them for Prometheus.
func (c *Calls) collect(to chan<- prometheus.Metric) {
	if c == nil || c.page == nil {
		return
	}
	var all metricdata.ResourceMetrics
	if err := c.page.Collect(context.Background(), &all); err != nil {
		return // It is closed.
	}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			h, ok := m.Data.(metricdata.Histogram[float64])
			if !ok {
				continue
			}
			name, help := "rpc_server_call_duration_seconds", "Duration of calls that objects of this node have received."
			if m.Name == "rpc.client.call.duration" {
				name, help = "rpc_client_call_duration_seconds", "Duration of calls that this node has sent."
			}
			d := prometheus.NewDesc(name, help, []string{"rpc_method", "error_type"}, nil)
			for _, p := range h.DataPoints {
				buckets, sum := make(map[float64]uint64, len(p.Bounds)), uint64(0)
				for i, bound := range p.Bounds {
					sum += p.BucketCounts[i]
					buckets[bound] = sum
				}
				method, _ := p.Attributes.Value("rpc.method")
				errorType, _ := p.Attributes.Value("error.type")
				to <- prometheus.MustNewConstHistogram(d, p.Count, p.Sum, buckets, method.AsString(), errorType.AsString())
			}
		}
	}
}
