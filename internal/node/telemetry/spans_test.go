package telemetry

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/instrumentation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
)

// richSpans returns spans that use every field and every type of attribute.
func richSpans() []sdk.ReadOnlySpan {
	state, _ := trace.ParseTraceState("a=b")
	id := func(n byte, isRemote bool) trace.SpanContext {
		return trace.NewSpanContext(trace.SpanContextConfig{
			TraceID: trace.TraceID{1, 15: 2}, SpanID: trace.SpanID{n}, TraceFlags: trace.FlagsSampled, TraceState: state, Remote: isRemote,
		})
	}
	some := []attribute.KeyValue{attribute.Int("n", 0)}
	of := resource.NewWithAttributes("resource-schema", attribute.String("service.name", "alice"))
	one := instrumentation.Scope{Name: "one", Version: "1", SchemaURL: "scope-schema", Attributes: attribute.NewSet(some...)}
	return tracetest.SpanStubs{{
		Name: "caf\xe9", SpanContext: id(1, false), Parent: id(2, true), SpanKind: trace.SpanKindServer, Resource: of, InstrumentationScope: one,
		StartTime: time.Unix(1, 2), EndTime: time.Unix(3, 4), Status: sdk.Status{Code: codes.Error, Description: "no\xff"},
		Attributes: []attribute.KeyValue{
			attribute.Bool("bool", false), attribute.Int64("int", math.MinInt64), attribute.String("string", ""), attribute.String("k\xff", "\xff"),
			attribute.BoolSlice("bools", []bool{true}), attribute.IntSlice("ints", []int{1}), attribute.StringSlice("strings", []string{"a"}),
			attribute.Float64Slice("floats", []float64{1.5, math.NaN(), math.Inf(1), math.Inf(-1)}), attribute.ByteSlice("bytes", []byte{1}),
			attribute.Slice("slice", attribute.IntValue(1), attribute.Value{}), attribute.Map("map", some...),
		},
		Events:            []sdk.Event{{Name: "event", Time: time.Unix(2, 0), Attributes: some, DroppedAttributeCount: 1}},
		Links:             []sdk.Link{{SpanContext: id(3, true), Attributes: some, DroppedAttributeCount: 2}},
		DroppedAttributes: 3, DroppedEvents: 4, DroppedLinks: 5,
	}, {
		Name: "other scope", SpanContext: id(4, false), SpanKind: trace.SpanKindClient, Resource: of,
		InstrumentationScope: instrumentation.Scope{Name: "two"}, StartTime: time.Unix(-1, 0), EndTime: time.Unix(1, 0), Status: sdk.Status{Code: codes.Ok},
	}, {
		Name: "same scope", SpanContext: id(5, false), Parent: id(4, false), SpanKind: trace.SpanKindInternal, Resource: of, InstrumentationScope: one,
		StartTime: time.Unix(1, 0), EndTime: time.Unix(1, 0),
	}}.Snapshots()
}

// exporterFor returns an exporter for pairs of options and values, and what it has logged.
func exporterFor(t *testing.T, env ...string) (*spanExporter, string) {
	t.Helper()
	for i := 0; i < len(env); i += 2 {
		t.Setenv("OTEL_EXPORTER_OTLP_"+env[i], env[i+1])
	}
	var log bytes.Buffer
	settings, err := readSpanSettings(slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	x := newSpanExporter(settings)
	t.Cleanup(func() { x.Shutdown(context.Background()) })
	return x, log.String()
}

// TestSpanEncoding compares our requests with those that otlptracehttp v1.48.0 sent for richSpans, which are in testdata.
func TestSpanEncoding(t *testing.T) {
	for protocol, file := range map[string]string{"http/protobuf": "spans.pb", "http/json": "spans.json"} {
		x, _ := exporterFor(t, "PROTOCOL", protocol)
		got, err := x.encode(richSpans())
		want, errWant := os.ReadFile(filepath.Join("testdata", file))
		if err := errors.Join(err, errWant); err != nil {
			t.Fatal(err)
		}
		var a, b any = got, want
		if x.isJSON {
			if err := errors.Join(json.Unmarshal(got, &a), json.Unmarshal(want, &b)); err != nil {
				t.Fatal(err)
			}
		}
		if !reflect.DeepEqual(a, b) {
			t.Errorf("%s:\n got %q\nwant %q", protocol, got, want)
		}
	}
}

func TestSpanSettings(t *testing.T) {
	const standard, ten = standardEndpoint + "/v1/traces", 10 * time.Second
	for _, tt := range []struct {
		env      []string
		want     spanSettings
		warnings int
	}{
		{nil, spanSettings{url: standard, timeout: ten}, 0},
		{[]string{"ENDPOINT", " HTTPS://u:secret@c/A%2Fb/?x=y "}, spanSettings{url: "https://c/A%2Fb/v1/traces", timeout: ten}, 0},
		{[]string{"ENDPOINT", "http://c", "TRACES_ENDPOINT", "http://[::1]:1/in/"}, spanSettings{url: "http://[::1]:1/in/", timeout: ten}, 0},
		{[]string{"TIMEOUT", "5", "TRACES_TIMEOUT", "0", "COMPRESSION", "gzip", "TRACES_COMPRESSION", "none"}, spanSettings{url: standard}, 0},
		{[]string{"TIMEOUT", "5", "TRACES_TIMEOUT", "5s", "COMPRESSION", "GZIP", "TRACES_COMPRESSION", "zstd", "CERTIFICATE", "missing"},
			spanSettings{url: standard, timeout: 5 * time.Millisecond, isGzip: true}, 3},
		{[]string{"HEADERS", "a=b", "TRACES_HEADERS", " Key = Basic%20a+b== ,secret,a b=secret,c=secret%"},
			spanSettings{url: standard, timeout: ten, headers: map[string]string{"Key": "Basic a+b=="}}, 1},
	} {
		t.Run("", func(t *testing.T) {
			x, log := exporterFor(t, tt.env...)
			if !reflect.DeepEqual(x.spanSettings, tt.want) || strings.Count(log, "\n") != tt.warnings || strings.Contains(log, "secret") {
				t.Errorf("%q: got %+v, want %+v with %d warnings:\n%s", tt.env, x.spanSettings, tt.want, tt.warnings, log)
			}
		})
	}
}

// TestSpansWithMutualTLS exports to a collector that wants a client certificate and a header.
func TestSpansWithMutualTLS(t *testing.T) {
	c := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		plain, err := gzip.NewReader(r.Body)
		if err != nil {
			t.Error(err)
			return
		}
		body, err := io.ReadAll(plain)
		if h := r.Header; err != nil || !bytes.Contains(body, []byte("alice")) || r.URL.Path != "/v1/traces" ||
			h.Get("Key") != "v" || h.Get("Content-Encoding") != "gzip" || h.Get("Content-Type") != protobufType {
			t.Errorf("%s got %v, %q, %v", r.URL, h, body, err)
		}
	}))
	c.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	c.StartTLS()
	defer c.Close()
	key, err := x509.MarshalPKCS8PrivateKey(c.TLS.Certificates[0].PrivateKey)
	file := filepath.Join(t.TempDir(), "Both.pem")
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate().Raw}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	if err := errors.Join(err, os.WriteFile(file, both, 0o600)); err != nil {
		t.Fatal(err)
	}
	x, _ := exporterFor(t, "ENDPOINT", c.URL, "HEADERS", "key=v", "COMPRESSION", "gzip")
	if err := x.post(t.Context(), nil); err == nil || errors.As(err, new(transientError)) {
		t.Errorf("without the collector's certificate: %v, want a permanent error", err)
	}
	x, _ = exporterFor(t, "CERTIFICATE", file, "TRACES_CLIENT_CERTIFICATE", file, "TRACES_CLIENT_KEY", file)
	if err := x.ExportSpans(t.Context(), richSpans()); err != nil {
		t.Error(err)
	}
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c")
	if _, err := readSpanSettings(slog.Default()); err == nil {
		t.Error("certificates are ignored for an endpoint without TLS")
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// TestSpanRetries lets the first attempt fail in some way. Later ones succeed.
func TestSpanRetries(t *testing.T) {
	respond := func(status int, header, value, body string) roundTripper {
		return func(*http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: status, Header: http.Header{header: {value}}, Body: io.NopCloser(strings.NewReader(body))}, nil
		}
	}
	fail := func(err error) roundTripper { return func(*http.Request) (*http.Response, error) { return nil, err } }
	hang := func(r *http.Request) (*http.Response, error) {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	for _, tt := range []struct {
		name, timeout string
		first         roundTripper
		attempts      int
		took          time.Duration // in fake time; 0 if it is random
		err           string
	}{
		{"unavailable", "", respond(503, "", "", ""), 2, 0, ""},
		{"refused", "", fail(&net.OpError{Op: "dial", Err: errors.New("refused")}), 2, 0, ""},
		{"hung up", "", fail(io.EOF), 2, 0, ""},
		{"unknown host", "", fail(&net.OpError{Op: "dial", Err: &net.DNSError{Err: "no such host"}}), 1, 0, "no such host"},
		{"bad request", "", respond(400, "", "", "why"), 1, 0, "why"},
		{"throttled", "", respond(429, "Retry-After", "9", ""), 2, 9 * time.Second, ""},
		{"throttled until a date", "0", respond(429, "Retry-After", "Sat, 01 Jan 2000 00:00:40 GMT", ""), 2, 40 * time.Second, ""},
		{"throttled beyond the timeout", "", respond(429, "Retry-After", "11", "slow down"), 1, 10 * time.Second, "slow down"},
		{"throttled forever", "0", respond(429, "Retry-After", "99999999999999999999", "slow down"), 1, 0, "slow down"},
		{"timeout", "300", hang, 1, 300 * time.Millisecond, "deadline"},
		{"shutdown", "0", hang, 1, time.Hour, "canceled"},
		{"partial success", "", respond(200, "Content-Type", protobufType, "\n\a\b\x02\x12\x03old"), 1, 0, "2 spans: old"},
		{"partial success in JSON", "", respond(200, "Content-Type", jsonType+"; charset=utf-8", `{"partialSuccess":{"rejectedSpans":"2"}}`), 1, 0, "2 spans"},
		{"success in another format", "", respond(202, "Content-Type", "text/plain", "OK"), 1, 0, ""},
		{"huge response", "", respond(200, "", "", strings.Repeat(" ", maxResponseBytes+1)), 1, 0, "too large"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x, _ := exporterFor(t, "TIMEOUT", tt.timeout)
				attempts, began := 0, time.Now()
				x.client.Transport = roundTripper(func(r *http.Request) (*http.Response, error) {
					if body, _ := io.ReadAll(r.Body); !bytes.Contains(body, []byte("alice")) {
						t.Errorf("attempt %d has the body %q", attempts+1, body)
					}
					if attempts++; attempts == 1 {
						return tt.first(r)
					}
					return respond(200, "", "", "")(r)
				})
				defer time.AfterFunc(time.Hour, func() { x.Shutdown(t.Context()) }).Stop()
				err := x.ExportSpans(t.Context(), richSpans())
				if (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
					t.Errorf("got the error %v, want %q", err, tt.err)
				}
				if took := time.Since(began); attempts != tt.attempts || tt.took != 0 && took != tt.took {
					t.Errorf("%d attempts in %v, want %d in %v", attempts, took, tt.attempts, tt.took)
				}
			})
		})
	}
}
