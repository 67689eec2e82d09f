package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/hello/greeting"
	stream "github.com/vatwork/vatwork/examples/stream/files"
	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
	"github.com/vatwork/vatwork/vat/telemetry"
)

// collectorFor starts a collector and names it in the environment. The result returns what the
// collector got at a path.
func collectorFor(t *testing.T) func(path string) string {
	var mu sync.Mutex
	got := map[string]string{}
	c := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		got[r.URL.Path] += string(text)
	}))
	t.Cleanup(c.Close)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", c.URL)
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "1") // milliseconds
	return func(path string) string {
		mu.Lock()
		defer mu.Unlock()
		return got[path]
	}
}

// TestExport exports the calls of two nodes. Calls on the directory of names appear only in the
// metrics.
func TestExport(t *testing.T) {
	got := collectorFor(t)
	store, _ := start(t, configure(t, "store"))
	if err := store.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(counted{&sync.Mutex{}, map[string]int{}})); err != nil {
		t.Fatal(err)
	}
	caller, _ := start(t, configure(t, "caller", joining(store)))
	c := vatwork.Find[greeting.Greeter](caller, "greeter")
	defer c.Release()
	if err := greet(t.Context(), c, "x"); err != nil {
		t.Fatal(err)
	}
	// The caller has its results before its span ends.
	wait(t, "the trace has the caller", func() bool { return strings.Contains(got("/v1/traces"), "caller") })
	for _, n := range []*vatwork.Node{caller, store} {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}
	for path, want := range map[string][]string{
		"/v1/traces":  {"service.name", "store", "caller", "greeting.capnp:Greeter.greet"},
		"/v1/metrics": {"rpc.client.call.duration", "rpc.server.call.duration", "greeting.capnp:Greeter.greet", "names.capnp:"},
	} {
		for _, text := range want {
			if !strings.Contains(got(path), text) {
				t.Errorf("%s got %q, want something with %q", path, got(path), text)
			}
		}
	}
	if strings.Contains(got("/v1/traces"), "names.capnp") {
		t.Error("there are traces of calls for names")
	}
	t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc")
	if _, log := start(t, configure(t, "n")); !strings.Contains(log.String(), "want http/protobuf") {
		t.Errorf("the log does not say that there is no gRPC:\n%s", log)
	}
}

// TestMetricsWithoutTraces closes a node while its collector for traces is down. The last metrics still arrive.
func TestMetricsWithoutTraces(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	got := collectorFor(t)
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer down.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", down.URL)
	node, _ := start(t, configure(t, "job"))
	if err := node.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(counted{&sync.Mutex{}, map[string]int{}})); err != nil {
		t.Fatal(err)
	}
	c := vatwork.Find[greeting.Greeter](node, "greeter")
	defer c.Release()
	if err := errors.Join(greet(t.Context(), c, "x"), node.Close()); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(got("/v1/metrics"), "Greeter.greet") {
		t.Errorf("the collector for metrics got %q", got("/v1/metrics"))
	}
}

// A drain discards what is written to it.
type drain struct{}

func (drain) Write(context.Context, stream.Sink_write) error { return nil }

// TestExportOfStream stops two nodes right after a stream. They still export all of its spans.
func TestExportOfStream(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	got := collectorFor(t)
	host, _ := start(t, configure(t, "host"))
	if err := host.Publish(t.Context(), "drain", stream.Sink_ServerToClient(drain{})); err != nil {
		t.Fatal(err)
	}
	writer, _ := start(t, configure(t, "writer", joining(host)))
	to := vatwork.Find[stream.Sink](writer, "drain")
	defer to.Release()
	for range 100 {
		if err := to.Write(t.Context(), func(p stream.Sink_write_Params) error { return p.SetData(make([]byte, 64<<10)) }); err != nil {
			t.Fatal(err)
		}
	}
	if err := to.WaitStreaming(); err != nil {
		t.Fatal(err)
	}
	for _, n := range []*vatwork.Node{writer, host} {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}
	// A span has the name of the method twice.
	if n := strings.Count(got("/v1/traces"), "files.capnp:Sink.write"); n != 4 {
		t.Errorf("the traces name the method %d times, want 4: one span for each node", n)
	}
}

// TestClientExport exports the calls of a program outside the cluster.
func TestClientExport(t *testing.T) {
	got := collectorFor(t)
	host, _ := start(t, configure(t, "host", beOpen))
	if err := host.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(counted{&sync.Mutex{}, map[string]int{}})); err != nil {
		t.Fatal(err)
	}
	client, err := vatwork.Dial(t.Context(), vatwork.ClientConfig{Nodes: []string{string(host.Vat().ID()) + "@" + host.Vat().Addrs()[0]}, Name: "tool"})
	if err != nil {
		t.Fatal(err)
	}
	c := vatwork.Find[greeting.Greeter](client, "greeter")
	if err := greet(t.Context(), c, "x"); err != nil {
		t.Error(err)
	}
	wait(t, "the trace has the client", func() bool { return strings.Contains(got("/v1/traces"), "tool") })
	c.Release()
	if err := client.Close(); err != nil {
		t.Error(err)
	}
}

// A sleeper greets when the test lets it.
type sleeper struct{ goOn chan struct{} }

func (s sleeper) Greet(context.Context, greeting.Greeter_greet) error {
	<-s.goOn
	return nil
}

// TestMethodMetrics counts a call that returns, and a call that a busy object refuses.
func TestMethodMetrics(t *testing.T) {
	n, _ := start(t, configure(t, "n", func(c *vatwork.Config) { c.Metrics = "127.0.0.1:0" }))
	s := sleeper{make(chan struct{})}
	g, err := vat.Spawn[greeting.Greeter](n.Vat(), greeting.Greeter_Methods, func() greeting.Greeter_Server { return s },
		vat.Admitting(actors.Admission{Calls: 1}))
	if err != nil {
		t.Fatal(err)
	}
	defer g.Release()
	answer, release := g.Greet(t.Context(), nil)
	defer release()
	if err := greet(t.Context(), g, "x"); err == nil {
		t.Error("Greet() of a busy object = nil, want an error")
	}
	close(s.goOn)
	if _, err := answer.Struct(); err != nil {
		t.Error(err)
	}
	for _, line := range []string{
		`rpc_server_call_duration_seconds_count{error_type="",rpc_method="greeting.capnp:Greeter.greet"} 1`,
		`rpc_server_call_duration_seconds_bucket{error_type="",rpc_method="greeting.capnp:Greeter.greet",le="10"} 1`,
		`rpc_client_call_duration_seconds_count{error_type="overloaded",rpc_method="greeting.capnp:Greeter.greet"} 1`,
		`vatwork_call_refusals_total{rpc_method="greeting.capnp:Greeter.greet"} 1`,
	} {
		wait(t, "the metrics have the line "+line, func() bool { return strings.Contains(pageAt(t, n, "/metrics"), "\n"+line) })
	}
}

// callOnce makes a call of m on a local object, which doesn't have the method.
func callOnce(t *testing.T, n *vatwork.Node, m capnp.Method) {
	g, err := vat.Spawn[capnp.Client](n.Vat(), func([]ref.Method, struct{}) []ref.Method { return nil }, func() struct{} { return struct{}{} })
	if err != nil {
		t.Fatal(err)
	}
	defer g.Release()
	answer, release := g.SendCall(t.Context(), capnp.Send{Method: m})
	defer release()
	<-answer.Done()
}

// TestMetricsOfManyMethods calls more methods than OpenTelemetry tells apart by default.
func TestMetricsOfManyMethods(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	const methods = 2100
	got := collectorFor(t)
	t.Setenv("OTEL_METRIC_EXPORT_INTERVAL", "1000") // milliseconds. The last export, by Close, is too short for a busy machine.
	n, _ := start(t, configure(t, "n", func(c *vatwork.Config) { c.Metrics = "127.0.0.1:0" }))
	const prefix = "large.capnp:Large.method"
	name := func(i int) string { return fmt.Sprintf("%s%04d", prefix, i) }
	for i := range methods {
		m := capnp.Method{InterfaceID: 1, MethodID: uint16(i), InterfaceName: "large.capnp:Large", MethodName: fmt.Sprintf("method%04d", i)}
		callOnce(t, n, m)
	}
	hasAll := func(text string) bool {
		found := map[string]bool{} // A search for each name would read the megabytes of text 2100 times.
		for _, rest := range strings.Split(text, prefix) {
			found[prefix+rest[:min(4, len(rest))]] = true
		}
		for i := range methods {
			if !found[name(i)] {
				return false
			}
		}
		return true
	}
	// Metrics of capnpc-go calls are recorded asynchronously, in any order, so wait for all of them.
	wait(t, "/metrics has every method", func() bool { return hasAll(pageAt(t, n, "/metrics")) })
	wait(t, "the collector has every method", func() bool { return hasAll(got("/v1/metrics")) })
}

// TestMetricsInUTF8 serves metrics of a method whose name is not UTF-8. Peers can send such names
// in schemas.
func TestMetricsInUTF8(t *testing.T) {
	n, _ := start(t, configure(t, "n", func(c *vatwork.Config) { c.Metrics = "127.0.0.1:0" }))
	m := capnp.Method{InterfaceID: 1, InterfaceName: "caf\xe9", MethodName: "greet"}
	callOnce(t, n, m)
	wait(t, "the metrics have a method called caf\uFFFD.greet", func() bool {
		return strings.Contains(pageAt(t, n, "/metrics"), "rpc_method=\"caf\uFFFD.greet\"")
	})
}

// wait waits until is returns true.
func wait(t *testing.T, what string, is func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !is(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not within a minute: %s", what)
		}
	}
}

func pageAt(t *testing.T, n *vatwork.Node, path string) string {
	t.Helper()
	res, err := fixture.DashboardClient(n.Data()).Get(webURLs(n)[0] + path)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestOwnTelemetry runs a node in a program with its own SDK. The node itself then ignores the
// variables of OpenTelemetry.
func TestOwnTelemetry(t *testing.T) {
	got := collectorFor(t)
	spans := tracetest.NewSpanRecorder()
	of, err := telemetry.New(telemetry.Config{TracerProvider: trace.NewTracerProvider(trace.WithSpanProcessor(spans))})
	if err != nil {
		t.Fatal(err)
	}
	n, _ := start(t, configure(t, "n", func(c *vatwork.Config) { c.Telemetry = of }))
	g, err := vat.Spawn[greeting.Greeter](n.Vat(), greeting.Greeter_Methods, func() greeting.Greeter_Server { return greeter{"n"} })
	if err != nil {
		t.Fatal(err)
	}
	defer capnp.Client(g).Release()
	if err := greet(t.Context(), g, "x"); err != nil {
		t.Fatal(err)
	}
	wait(t, "the program gets the spans of both sides", func() bool { return len(spans.Ended()) >= 2 })
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	if text := got("/v1/traces"); text != "" {
		t.Errorf("the node has exported %q", text)
	}
}

// Replicas have the same OTEL_SERVICE_NAME. A collector keeps their series apart by service.instance.id.
func TestServiceInstance(t *testing.T) {
	got := collectorFor(t)
	t.Setenv("OTEL_SERVICE_NAME", "chat")
	for _, x := range []struct{ cluster, name string }{{"", "chat-0"}, {"", "chat-1"}, {"staging", "chat-1"}} {
		n, _ := start(t, configure(t, x.name, beOpen, func(c *vatwork.Config) { c.Cluster = x.cluster }))
		if err := vatwork.Publish(t.Context(), n, "greeter", greeterSaying("hello")); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			c, err := vatwork.Dial(t.Context(), vatwork.ClientConfig{Data: n.Data()})
			if err != nil {
				t.Fatal(err)
			}
			g := vatwork.Find[greeting.Greeter](c, "greeter")
			err = greet(t.Context(), g, "x")
			g.Release()
			if err := errors.Join(err, c.Close()); err != nil {
				t.Fatal(err)
			}
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
	instances := map[string]bool{}
	for _, rest := range strings.Split(got("/v1/metrics"), "service.instance.id")[1:] {
		instances[rest[4:4+int(rest[3])]] = true // after the tags and lengths of a text value in Protocol Buffers
	}
	if len(instances) != 9 || !instances["chat-0"] || !instances["staging/chat-1"] {
		t.Errorf("got the instances %v, want those of three nodes and six clients", instances)
	}
}

// TestWaitingMetric counts calls that wait for a service that is down.
func TestWaitingMetric(t *testing.T) {
	n, _ := start(t, configure(t, "n", func(c *vatwork.Config) { c.Metrics = "127.0.0.1:0" }))
	store, odd := vatwork.Find[greeting.Greeter](n, "store"), vatwork.Find[greeting.Greeter](n, "\xff")
	defer store.Release()
	defer odd.Release()
	for range 2 {
		_, release := store.Greet(t.Context(), nil)
		defer release()
	}
	want := `vatwork_waiting_calls{name="store"} 2`
	for text := ""; !strings.Contains(text, want); { // The calls take a moment to reach the reference.
		if _, text = get(t, n, "/metrics"); strings.Contains(text, `vatwork_waiting_calls{name="an invalid name"}`) {
			t.Fatalf("the metrics have a name for which no call waits:\n%s", text)
		}
	}
}
