package telemetry

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	"go.opentelemetry.io/otel/sdk/trace"

	"github.com/vatwork/vatwork/internal/core/capability/meter"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/telemetry"
)

// Calls reports the calls of a vat: to a collector, if the environment names one, and to the page
// /metrics. nil reports nothing.
type Calls struct {
	meter     *meter.Meter
	shutdowns []func(context.Context) error // of what the vat's calls go through, in this order
}

// NewCalls reports the calls of the vat called name. instance tells it apart from other vats of the same service, whose
// metrics would otherwise overwrite each other at a collector. custom is vatwork.Config.Telemetry: if it is not nil, it
// replaces the collector and the page. hasPage is true if there is a page /metrics.
func NewCalls(name, instance string, custom *telemetry.Telemetry, hasPage bool, logger *slog.Logger) (*Calls, error) {
	if custom != nil {
		return &Calls{meter: (*meter.Meter)(custom)}, nil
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
	c, cfg := new(Calls), meter.Config{Counts: hasPage}
	if spans != nil {
		cfg.Sampling = samplingOfEnvironment()
		tracer := trace.NewTracerProvider(trace.WithResource(about), trace.WithBatcher(spans),
			trace.WithIDGenerator(sampledIDs{1 - cfg.Sampling.SkipsRoots}))
		cfg.Traces = tracer
		c.shutdowns = append(c.shutdowns, func(ctx context.Context) error {
			return errors.Join(tracer.Shutdown(ctx), spans.Shutdown(ctx)) // The second one ends an export that takes too long.
		})
	}
	export := func(options ...metric.PeriodicReaderOption) *metric.MeterProvider {
		// The Meter has its own limit for methods. By default, the SDK would drop their names beyond 1,999 series.
		provider := metric.NewMeterProvider(metric.WithResource(about), metric.WithCardinalityLimit(0),
			metric.WithReader(metric.NewPeriodicReader(metrics, options...)))
		c.shutdowns = append(c.shutdowns, provider.Shutdown)
		return provider
	}
	exportsTotals := metrics != nil && takesTotals(metrics)
	if exportsTotals {
		cfg.Counts = true
	} else if metrics != nil {
		cfg.Metrics = export()
	}
	if c.meter, err = meter.New(cfg); err != nil {
		return nil, err
	}
	if exportsTotals {
		export(metric.WithProducer(producer{c.meter, time.Now()}))
	}
	return c, nil
}

// isUntraced selects the internal calls, except for reminders, which run the program's code.
func isUntraced(m capnp.Method) bool { return IsInternal(m) && IsHidden(m) }

// AddTo lets a vat report its calls, including those that interceptors refuse. Internal calls get no spans, in the program's own
// tracer either: an open dashboard alone makes several each second.
func (c *Calls) AddTo(cfg *vat.Config) {
	if c != nil {
		cfg.OnHandoff = (*telemetry.Telemetry)(c.meter).Handoff
		c.meter.OmitSpans(isUntraced)
		meter.Install(cfg, c.meter)
	}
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
	c.meter.Flush()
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

// refusals returns the counts of methods, of which only the ids may be known, by the values of rpc_method. Two versions of an
// interface can have the same names, and Prometheus refuses a page that has a counter twice. The program's other methods get a zero,
// because a rate misses the events before a series' first sample.
func (c *Calls) refusals(counts map[capnp.Method]uint64) map[string]uint64 {
	sums := map[string]uint64{}
	for _, x := range c.programMethods() {
		sums[x.Name()] = 0
	}
	for m, n := range counts {
		name := otherNames
		if m != (capnp.Method{}) {
			name = c.meter.NameOf(m)
		}
		sums[name] += n
	}
	return sums
}

// programMethods returns the methods that the vat has called or serves, apart from Vatwork's own.
func (c *Calls) programMethods() []*meter.Method {
	if c == nil {
		return nil
	}
	return slices.DeleteFunc(c.meter.Methods(), func(x *meter.Method) bool { return IsHidden(x.ID()) || IsInternal(x.ID()) })
}
