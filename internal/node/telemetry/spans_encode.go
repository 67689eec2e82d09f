package telemetry

import (
	"encoding/hex"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/instrumentation"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// groupSpans converts the spans of one TracerProvider, which share their resource. There can be several scopes, and any kind of
// attribute, event and link, because a method can reach its span and the provider through its context.
func groupSpans(spans []sdk.ReadOnlySpan) []*tracepb.ResourceSpans {
	resource := spans[0].Resource()
	all := &tracepb.ResourceSpans{
		Resource:  &resourcepb.Resource{Attributes: mapped(resource.Attributes(), keyValue)},
		SchemaUrl: text(resource.SchemaURL()),
	}
	byScope := map[instrumentation.Scope]*tracepb.ScopeSpans{}
	for _, s := range spans {
		scope := s.InstrumentationScope()
		group := byScope[scope]
		if group == nil {
			group = &tracepb.ScopeSpans{SchemaUrl: text(scope.SchemaURL), Scope: &commonpb.InstrumentationScope{
				Name: text(scope.Name), Version: text(scope.Version), Attributes: mapped(scope.Attributes.ToSlice(), keyValue),
			}}
			byScope[scope] = group
			all.ScopeSpans = append(all.ScopeSpans, group)
		}
		group.Spans = append(group.Spans, span(s))
	}
	return []*tracepb.ResourceSpans{all}
}

var statusCodes = map[codes.Code]tracepb.Status_StatusCode{
	codes.Ok: tracepb.Status_STATUS_CODE_OK, codes.Error: tracepb.Status_STATUS_CODE_ERROR,
}

func span(s sdk.ReadOnlySpan) *tracepb.Span {
	c, parent := s.SpanContext(), s.Parent()
	traceID, spanID, parentID := c.TraceID(), c.SpanID(), parent.SpanID()
	out := &tracepb.Span{
		TraceId: traceID[:], SpanId: spanID[:], TraceState: c.TraceState().String(), Flags: flags(c.TraceFlags(), parent.IsRemote()),
		Name:              text(s.Name()),
		Kind:              tracepb.Span_SpanKind(s.SpanKind()), // Both have the numbers of the specification.
		StartTimeUnixNano: nanos(s.StartTime()), EndTimeUnixNano: nanos(s.EndTime()),
		Status:     &tracepb.Status{Code: statusCodes[s.Status().Code], Message: text(s.Status().Description)},
		Attributes: mapped(s.Attributes(), keyValue), DroppedAttributesCount: uint32(s.DroppedAttributes()),
		Events: mapped(s.Events(), event), DroppedEventsCount: uint32(s.DroppedEvents()),
		Links: mapped(s.Links(), link), DroppedLinksCount: uint32(s.DroppedLinks()),
	}
	if parentID.IsValid() {
		out.ParentSpanId = parentID[:]
	}
	return out
}

func event(e sdk.Event) *tracepb.Span_Event {
	return &tracepb.Span_Event{
		Name: text(e.Name), TimeUnixNano: nanos(e.Time),
		Attributes: mapped(e.Attributes, keyValue), DroppedAttributesCount: uint32(e.DroppedAttributeCount),
	}
}

func link(l sdk.Link) *tracepb.Span_Link {
	c := l.SpanContext
	traceID, spanID := c.TraceID(), c.SpanID()
	return &tracepb.Span_Link{
		TraceId: traceID[:], SpanId: spanID[:], TraceState: c.TraceState().String(), Flags: flags(c.TraceFlags(), c.IsRemote()),
		Attributes: mapped(l.Attributes, keyValue), DroppedAttributesCount: uint32(l.DroppedAttributeCount),
	}
}

func flags(w3c trace.TraceFlags, isRemote bool) uint32 {
	all := tracepb.SpanFlags(w3c) | tracepb.SpanFlags_SPAN_FLAGS_CONTEXT_HAS_IS_REMOTE_MASK
	if isRemote {
		all |= tracepb.SpanFlags_SPAN_FLAGS_CONTEXT_IS_REMOTE_MASK
	}
	return uint32(all)
}

func keyValue(kv attribute.KeyValue) *commonpb.KeyValue {
	return &commonpb.KeyValue{Key: text(string(kv.Key)), Value: anyValue(kv.Value)}
}

func anyValue(v attribute.Value) *commonpb.AnyValue {
	var out commonpb.AnyValue
	array := func(values []attribute.Value) {
		out.Value = &commonpb.AnyValue_ArrayValue{ArrayValue: &commonpb.ArrayValue{Values: mapped(values, anyValue)}}
	}
	switch v.Type() {
	case attribute.BOOL:
		out.Value = &commonpb.AnyValue_BoolValue{BoolValue: v.AsBool()}
	case attribute.INT64:
		out.Value = &commonpb.AnyValue_IntValue{IntValue: v.AsInt64()}
	case attribute.FLOAT64:
		out.Value = &commonpb.AnyValue_DoubleValue{DoubleValue: v.AsFloat64()}
	case attribute.STRING:
		out.Value = &commonpb.AnyValue_StringValue{StringValue: v.AsString()}
		if !utf8.ValidString(v.AsString()) {
			out.Value = &commonpb.AnyValue_BytesValue{BytesValue: []byte(v.AsString())}
		}
	case attribute.BYTESLICE:
		out.Value = &commonpb.AnyValue_BytesValue{BytesValue: v.AsByteSlice()}
	case attribute.MAP:
		out.Value = &commonpb.AnyValue_KvlistValue{KvlistValue: &commonpb.KeyValueList{Values: mapped(v.AsMap(), keyValue)}}
	case attribute.BOOLSLICE:
		array(mapped(v.AsBoolSlice(), attribute.BoolValue))
	case attribute.INT64SLICE:
		array(mapped(v.AsInt64Slice(), attribute.Int64Value))
	case attribute.FLOAT64SLICE:
		array(mapped(v.AsFloat64Slice(), attribute.Float64Value))
	case attribute.STRINGSLICE:
		array(mapped(v.AsStringSlice(), attribute.StringValue))
	case attribute.SLICE:
		array(v.AsSlice())
	}
	return &out
}

func mapped[From, To any](all []From, convert func(From) To) []To {
	out := make([]To, len(all))
	for i, from := range all {
		out[i] = convert(from)
	}
	return out
}

// text repairs invalid UTF-8, for which protobuf would reject the whole batch. Peers choose some of these strings.
func text(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

func nanos(t time.Time) uint64 { return uint64(max(t.UnixNano(), 0)) }

// jsonObject converts a message for encoding/json. Package protojson won't do, because OTLP wants IDs in hex.
func jsonObject(m protoreflect.Message) map[string]any {
	object := map[string]any{}
	for field, value := range m.Range {
		if !field.IsList() {
			object[field.JSONName()] = jsonValue(field, value)
			continue
		}
		list := make([]any, value.List().Len())
		for i := range list {
			list[i] = jsonValue(field, value.List().Get(i))
		}
		object[field.JSONName()] = list
	}
	return object
}

func jsonValue(field protoreflect.FieldDescriptor, value protoreflect.Value) any {
	switch v := value.Interface().(type) {
	case protoreflect.Message:
		return jsonObject(v)
	case int64, uint64:
		return value.String()
	case []byte:
		if strings.HasSuffix(field.JSONName(), "Id") {
			return hex.EncodeToString(v)
		}
	case float64:
		switch {
		case math.IsNaN(v):
			return "NaN"
		case math.IsInf(v, 1):
			return "Infinity"
		case math.IsInf(v, -1):
			return "-Infinity"
		}
	}
	return value.Interface()
}
