package telemetry

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/sdk/instrumentation"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/vatwork/vatwork/internal/core/capability/meter"
)

// pageHistograms has the names that OpenTelemetry gives the histograms for Prometheus.
var pageHistograms = [...]struct{ name, help string }{
	meter.Client:  {"rpc_client_call_duration_seconds", "Duration of calls that this node has sent."},
	meter.Server:  {"rpc_server_call_duration_seconds", "Duration of calls that objects of this node have received."},
	meter.Mailbox: {"vatwork_mailbox_wait_seconds", "Time that calls waited in mailboxes of this node. Those with an error_type never began."},
}

// collect sends the histograms to the page /metrics.
func (c *Calls) collect(to chan<- prometheus.Metric) {
	if c == nil {
		return
	}
	bounds := meter.Bounds()
	for side, h := range pageHistograms {
		d := prometheus.NewDesc(h.name, h.help, []string{"rpc_method", "error_type"}, nil)
		points := c.meter.Points(meter.Side(side))
		if meter.Side(side) == meter.Mailbox {
			for _, labels := range c.unusedDrops(points) {
				to <- prometheus.MustNewConstHistogram(d, 0, 0, nil, labels[:]...)
			}
		}
		for _, p := range points {
			buckets, sum := make(map[float64]uint64, len(bounds)), uint64(0)
			for i, bound := range bounds {
				sum += p.Buckets[i]
				buckets[bound] = sum
			}
			to <- prometheus.MustNewConstHistogram(d, p.Count, p.Sum, buckets, p.Method, p.ErrorType)
		}
	}
}

// unusedDrops returns the labels of the mailbox histograms that alerts use, and that points lacks. They are reported as empty,
// because a rate misses the events before a series' first sample. Without buckets, each takes only three series.
func (c *Calls) unusedDrops(points []meter.Point) (all [][2]string) {
	isReported := map[[2]string]bool{}
	for _, p := range points {
		isReported[[2]string{p.Method, p.ErrorType}] = true
	}
	for _, x := range c.programMethods() {
		for _, errorType := range []string{"shed", "timeout"} {
			if labels := [2]string{x.Name(), errorType}; x.IsServed() && !isReported[labels] {
				all, isReported[labels] = append(all, labels), true
			}
		}
	}
	return all
}

// takesTotals reports whether x wants histograms as the Meter keeps them. The SDK computes deltas and exponential buckets.
func takesTotals(x metric.Exporter) bool {
	_, isExponential := x.Aggregation(metric.InstrumentKindHistogram).(metric.AggregationBase2ExponentialHistogram)
	return !isExponential && x.Temporality(metric.InstrumentKindHistogram) == metricdata.CumulativeTemporality
}

// A producer gives an exporter the histograms of a Meter. It implements metric.Producer.
type producer struct {
	meter *meter.Meter
	began time.Time
}

func (x producer) Produce(context.Context) ([]metricdata.ScopeMetrics, error) {
	scope, now, bounds := metricdata.ScopeMetrics{Scope: instrumentation.Scope{Name: meter.Scope}}, time.Now(), meter.Bounds()
	for side, about := range meter.Instruments {
		h := metricdata.Histogram[float64]{Temporality: metricdata.CumulativeTemporality}
		for _, p := range x.meter.Points(meter.Side(side)) {
			h.DataPoints = append(h.DataPoints, metricdata.HistogramDataPoint[float64]{
				Attributes: p.Attributes, StartTime: x.began, Time: now, Count: p.Count, Bounds: bounds, BucketCounts: p.Buckets,
				Min: metricdata.NewExtrema(p.Min), Max: metricdata.NewExtrema(p.Max), Sum: p.Sum, Exemplars: exemplarsOf(p),
			})
		}
		if len(h.DataPoints) > 0 {
			scope.Metrics = append(scope.Metrics, metricdata.Metrics{Name: about.Name, Description: about.Description, Unit: "s", Data: h})
		}
	}
	if len(scope.Metrics) == 0 {
		return nil, nil
	}
	return []metricdata.ScopeMetrics{scope}, nil
}

func exemplarsOf(p meter.Point) (all []metricdata.Exemplar[float64]) {
	if variable("OTEL_METRICS_EXEMPLAR_FILTER") == "always_off" {
		return nil
	}
	for _, x := range p.Exemplars {
		traceID, spanID := x.Span.TraceID(), x.Span.SpanID()
		all = append(all, metricdata.Exemplar[float64]{Time: x.At, Value: x.Took.Seconds(), TraceID: traceID[:], SpanID: spanID[:]})
	}
	return all
}
