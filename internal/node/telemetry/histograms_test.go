package telemetry

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/metric/metricdata/metricdatatest"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"github.com/vatwork/vatwork/internal/core/capability/meter"
)

// The Meter's own histograms are those that the SDK makes of the same calls.
func TestHistogramsEqualThoseOfSDK(t *testing.T) {
	reader := metric.NewManualReader()
	m, err := meter.New(meter.Config{Counts: true, Metrics: metric.NewMeterProvider(metric.WithReader(reader))})
	if err != nil {
		t.Fatal(err)
	}
	x := m.Method(&capnp.Method{InterfaceName: "a.capnp:A", MethodName: "b"})
	x.Count(meter.Client, time.Second, context.DeadlineExceeded)
	x.Count(meter.Client, time.Second, errors.New("refused"))
	for _, seconds := range []float64{0, 0.25, 0.375, 1, 10, 64} { // Their sum is exact.
		x.Count(meter.Client, time.Duration(seconds*float64(time.Second)), nil)
	}
	x.Count(meter.Server, time.Minute, nil)

	var want metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &want); err != nil {
		t.Fatal(err)
	}
	got, _ := producer{meter: m}.Produce(t.Context())
	metricdatatest.AssertEqual(t, want.ScopeMetrics[0], got[0], metricdatatest.IgnoreTimestamp())
}

// A collector gets each call once, in the form that the environment asks for.
func TestFormsOfExportedHistograms(t *testing.T) {
	const delta, cumulative = metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA, metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE
	for _, tt := range []struct {
		temporality, aggregation string
		want                     metricspb.AggregationTemporality
	}{{"", "", cumulative}, {"delta", "", delta}, {"", "base2_exponential_bucket_histogram", cumulative}} {
		exports := make(chan *metricspb.MetricsData, 8) // which has the layout of a request
		collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			data := new(metricspb.MetricsData)
			if err := proto.Unmarshal(body, data); err != nil {
				t.Error(err)
			}
			exports <- data
		}))
		defer collector.Close()
		t.Setenv("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT", collector.URL)
		t.Setenv("OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE", tt.temporality)
		t.Setenv("OTEL_EXPORTER_OTLP_METRICS_DEFAULT_HISTOGRAM_AGGREGATION", tt.aggregation)
		c, err := NewCalls("n", "n", nil, true, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		c.meter.Method(&capnp.Method{}).Count(meter.Server, time.Second, nil)
		for _, shutdown := range c.shutdowns { // Close would give up on a slow machine.
			if err := shutdown(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		all := (<-exports).GetResourceMetrics()[0].GetScopeMetrics()
		if len(all) != 1 || len(all[0].GetMetrics()) != 1 {
			t.Fatalf("%+v: the collector got %v", tt, all)
		}
		m := all[0].GetMetrics()[0]
		got := m.GetHistogram().GetAggregationTemporality()
		if tt.aggregation != "" {
			got = m.GetExponentialHistogram().GetAggregationTemporality()
		}
		if got != tt.want || len(c.meter.Points(meter.Server)) != 1 {
			t.Errorf("%+v: the collector got %v, and /metrics %v", tt, m, c.meter.Points(meter.Server))
		}
	}
}
