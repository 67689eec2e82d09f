package telemetry

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace"
)

// newExporters returns exporters for spans and for metrics. An exporter is nil if the environment does not ask for it, or if its settings are
// invalid, which is logged.
func newExporters(ctx context.Context, log *slog.Logger) (spans trace.SpanExporter, metrics metric.Exporter) {
	if isWanted("TRACES", log) {
		if settings, err := readSpanSettings(log); err != nil {
			log.Warn("traces are not exported", "err", err)
		} else {
			spans = loggedSpans{newSpanExporter(settings), log}
		}
	}
	if isWanted("METRICS", log) {
		var options []otlpmetrichttp.Option
		if setting("METRICS", "ENDPOINT") == "" {
			options = append(options, otlpmetrichttp.WithEndpointURL(standardEndpoint+"/v1/metrics"))
		}
		if x, err := otlpmetrichttp.New(ctx, options...); err != nil {
			log.Warn("metrics are not exported", "err", err)
		} else {
			metrics = loggedMetrics{x, log}
		}
	}
	return spans, metrics
}

// standardEndpoint is that of OpenTelemetry's specification. Its exporters take https instead.
const standardEndpoint = "http://localhost:4318"

// isWanted reports whether to export a signal.
func isWanted(signal string, log *slog.Logger) bool {
	url := setting(signal, "ENDPOINT")
	name := "OTEL_" + signal + "_EXPORTER"
	exporters := strings.Split(strings.ReplaceAll(variable(name), " ", ""), ",")
	why := ""
	switch {
	case variable("OTEL_SDK_DISABLED") == "true", exporters[0] == "none", exporters[0] == "" && url == "":
		return false
	case exporters[0] != "" && !slices.Contains(exporters, "otlp"):
		why = fmt.Sprintf("%s is %q: want otlp or none; Prometheus reads /metrics", name, variable(name))
	case setting(signal, "PROTOCOL") == "grpc":
		why = "OTEL_EXPORTER_OTLP_PROTOCOL is grpc: want http/protobuf, which collectors take at port 4318"
	case url != "" && !strings.HasPrefix(url, "http://") && !strings.HasPrefix(url, "https://"):
		why = "OTEL_EXPORTER_OTLP_ENDPOINT: want a URL such as " + standardEndpoint // The value may contain a password.
	default:
		if p := setting(signal, "PROTOCOL"); p != "" && p != "http/protobuf" && (p != "http/json" || signal != "TRACES") {
			log.Warn("invalid telemetry setting", "variable", "OTEL_EXPORTER_OTLP_PROTOCOL",
				"err", fmt.Sprintf("%s can't be exported as %q: using http/protobuf", strings.ToLower(signal), p))
		}
		return true
	}
	log.Warn(strings.ToLower(signal)+" are not exported", "err", why)
	return false
}

// setting returns an option of the exporter for a signal.
func setting(signal, option string) string {
	return cmp.Or(variable("OTEL_EXPORTER_OTLP_"+signal+"_"+option), variable("OTEL_EXPORTER_OTLP_"+option))
}

// variable returns a variable of the environment in lower case.
func variable(name string) string { return strings.ToLower(rawVariable(name)) }

func rawVariable(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// loggedSpans logs lost spans. The SDK would print them.
type loggedSpans struct {
	trace.SpanExporter
	log *slog.Logger
}

func (x loggedSpans) ExportSpans(ctx context.Context, spans []trace.ReadOnlySpan) error {
	report(x.log, x.SpanExporter.ExportSpans(ctx, spans))
	return nil
}

// loggedMetrics logs lost metrics.
type loggedMetrics struct {
	metric.Exporter
	log *slog.Logger
}

func (x loggedMetrics) Export(ctx context.Context, all *metricdata.ResourceMetrics) error {
	report(x.log, x.Exporter.Export(ctx, all))
	return nil
}

func report(log *slog.Logger, err error) {
	if err != nil {
		log.Warn("telemetry lost", "err", err)
	}
}
