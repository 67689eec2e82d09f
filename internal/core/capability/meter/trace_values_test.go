package meter

import (
	"context"
	"testing"

	"go.opentelemetry.io/otel/trace"
)

type onlyTraceValues struct {
	context.Context
	values TraceValues
}

func (c onlyTraceValues) Value(key any) any {
	if value, ok := c.values.Lookup(key); ok {
		return value
	}
	panic("TraceOf has searched the parents")
}

func TestTraceValuesCoverTraceOf(t *testing.T) {
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}})
	for _, ctx := range []context.Context{t.Context(), trace.ContextWithSpanContext(t.Context(), span), Trace{IsUntraced: true}.AddTo(t.Context())} {
		got, want := TraceOf(onlyTraceValues{values: TraceValuesOf(ctx)}), TraceOf(ctx)
		if got.HasIDs() != want.HasIDs() || got.IsUntraced != want.IsUntraced {
			t.Errorf("TraceOf() = %+v, want %+v", got, want)
		}
	}
}
