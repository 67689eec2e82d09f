package telemetry

import (
	"context"
	"fmt"
	"testing"

	"capnproto.org/go/capnp/v3"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/vatwork/vatwork/internal/core/capability/meter"
)

// A Meter that skips calls by itself samples as many as one that asks the SDK about each, whatever the sampler and the parent.
func TestSamplingAgreesWithSDK(t *testing.T) {
	const calls = 2000
	parents := map[string]meter.Trace{"none": {}}
	for name, flags := range map[string]trace.TraceFlags{"unsampled": 0, "sampled": trace.FlagsSampled} {
		span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}, TraceFlags: flags, Remote: true})
		parents[name] = meter.TraceOf(trace.ContextWithSpanContext(t.Context(), span))
	}
	count := func(parent meter.Trace, sampling meter.Sampling, options ...sdk.TracerProviderOption) int {
		spans := tracetest.NewSpanRecorder()
		m, err := meter.New(meter.Config{Traces: sdk.NewTracerProvider(append(options, sdk.WithSpanProcessor(spans))...), Sampling: sampling})
		if err != nil {
			t.Fatal(err)
		}
		for range calls {
			if x := m.Method(&capnp.Method{}); x.MayTrace(parent) {
				x.Start(context.Background(), parent, meter.Client, nil)
			}
		}
		return len(spans.Started())
	}
	for _, tt := range [][2]string{
		{"", ""}, {"always_on", ""}, {"always_off", ""}, {"parentbased_always_off", ""}, {"parentbased_always_on", "0.25"},
		{"traceidratio", "0.25"}, {"parentbased_traceidratio", "0.25"}, {" ParentBased_TraceIdRatio", "0"}, {"traceidratio", ""},
	} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			t.Setenv("OTEL_TRACES_SAMPLER", tt[0])
			t.Setenv("OTEL_TRACES_SAMPLER_ARG", tt[1])
			sampling := samplingOfEnvironment()
			for name, parent := range parents {
				got, want := count(parent, sampling, sdk.WithIDGenerator(sampledIDs{1 - sampling.SkipsRoots})), count(parent, meter.Sampling{})
				isRandom := want > 0 && want < calls
				if got != want && (!isRandom || max(got-want, want-got) > 220) { // That is eight standard deviations.
					t.Errorf("parent %s: %d of %d calls were sampled, want %d", name, got, calls, want)
				}
			}
		})
	}
}
