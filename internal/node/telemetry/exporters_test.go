package telemetry

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

// TestSettings checks which signals are exported, and that the log says why one is not.
func TestSettings(t *testing.T) {
	const prefix = "OTEL_EXPORTER_OTLP_"
	for _, tt := range []struct {
		name            string
		env             []string // pairs of names and values
		traces, metrics bool
		log             string // a text that the log contains; "" if it must be empty
	}{
		{"nothing", nil, false, false, ""},
		{"endpoint", []string{prefix + "ENDPOINT", "https://c:1/x?token=y"}, true, true, ""},
		{"endpoint for metrics", []string{prefix + "METRICS_ENDPOINT", "http://c"}, false, true, ""},
		{"default endpoint", []string{"OTEL_TRACES_EXPORTER", "OTLP, console"}, true, false, ""},
		{"no traces", []string{prefix + "ENDPOINT", "http://c", "OTEL_TRACES_EXPORTER", "none"}, false, true, ""},
		{"disabled", []string{prefix + "ENDPOINT", "http://c", "OTEL_SDK_DISABLED", "True"}, false, false, ""},
		{"other exporter", []string{prefix + "ENDPOINT", "http://c", "OTEL_TRACES_EXPORTER", "zipkin"}, false, true, "want otlp or none"},
		{"no URL", []string{prefix + "ENDPOINT", "user:secret@c:4318"}, false, false, "want a URL"},
		{"JSON", []string{prefix + "ENDPOINT", "http://c", prefix + "PROTOCOL", "http/json"}, true, true, "metrics can't be exported as"},
		{"JSON for traces", []string{prefix + "ENDPOINT", "http://c", prefix + "TRACES_PROTOCOL", "http/json"}, true, true, ""},
		{"unknown protocol", []string{prefix + "ENDPOINT", "http://c", prefix + "TRACES_PROTOCOL", "json"}, true, true, "traces can't be exported as"},
		{"gRPC", []string{prefix + "ENDPOINT", "http://c", prefix + "PROTOCOL", "gRPC"}, false, false, "want http/protobuf"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for i := 0; i < len(tt.env); i += 2 {
				t.Setenv(tt.env[i], tt.env[i+1])
			}
			var log bytes.Buffer
			spans, metrics := newExporters(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
			if (spans != nil) != tt.traces || (metrics != nil) != tt.metrics {
				t.Errorf("New() = %v, %v, want traces: %t, metrics: %t", spans, metrics, tt.traces, tt.metrics)
			}
			if text := log.String(); !strings.Contains(text, tt.log) || (tt.log == "") != (text == "") || strings.Contains(text, "secret") {
				t.Errorf("the log says %q, want %q", text, tt.log)
			}
		})
	}
}

// TestLost exports to a collector that refuses everything. The log says so, and the SDK gets no error to print.
func TestLost(t *testing.T) {
	c := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "who are you", http.StatusForbidden) }))
	defer c.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", c.URL)
	var log bytes.Buffer
	spans, metrics := newExporters(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
	if err := spans.ExportSpans(t.Context(), tracetest.SpanStubs{{Name: "greet"}}.Snapshots()); err != nil {
		t.Error(err)
	}
	if err := metrics.Export(t.Context(), &metricdata.ResourceMetrics{}); err != nil {
		t.Error(err)
	}
	if n := strings.Count(log.String(), "who are you"); n != 2 {
		t.Errorf("the log has %d answers of the collector, want 2:\n%s", n, &log)
	}
}
