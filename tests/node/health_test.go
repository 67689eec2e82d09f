package node

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/internal/node/health"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/nodefixture"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// get returns the status and the text of a page of n.
func get(t *testing.T, n *vatwork.Node, path string) (int, string) {
	t.Helper()
	res, err := http.Get(webURLs(n)[0] + path)
	if err != nil {
		t.Fatal(err)
	}
	defer http.DefaultClient.CloseIdleConnections()
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(text)
}

func TestHealthPages(t *testing.T) {
	n, _ := start(t, configure(t, "n", func(c *vatwork.Config) {
		c.Metrics, c.Health, c.Grace = "127.0.0.1:0", "127.0.0.1:0", time.Minute
	}))
	caller, _ := start(t, configure(t, "caller"))
	if urls := webURLs(n); len(urls) != 1 {
		t.Fatalf("the node has web servers at %q, want one for both settings", urls)
	}
	busy := nodefixture.NewSlow()
	if err := n.Publish(t.Context(), "a/busy greeter", greeting.Greeter_ServerToClient(busy)); err != nil {
		t.Fatal(err)
	}
	g := vatwork.Find[greeting.Greeter](caller, "a/busy greeter")
	defer g.Release()
	answer, release := g.Greet(t.Context(), nil)
	defer release()
	<-busy.Entered

	want := func(path string, status int, says string) {
		t.Helper()
		if got, text := get(t, n, path); got != status || !strings.Contains(text, says) {
			t.Errorf("GET %s = %d %q, want %d %q", path, got, text, status, says)
		}
	}
	want("/metrics", 200, "vatwork_names")
	want("/livez", 200, "ok")
	want("/readyz", 200, "ok")
	want("/readyz/a/busy%20greeter", 200, "ok")
	if _, text := get(t, n, "/metrics"); strings.Contains(text, "Serving") || strings.Contains(text, "@0xbc30cf988c808d3f") {
		t.Errorf("the metrics have the call of a health check:\n%s", text)
	}
	want("/readyz/nothing", 503, `this node has published nothing under the name "nothing"`)

	closed := make(chan error, 1)
	go func() { closed <- n.Close() }()
	for status := 200; status == 200; { // Close waits for the busy greeter.
		status, _ = get(t, n, "/readyz")
	}
	want("/readyz", 503, "the node is stopping")
	want("/readyz/a/busy%20greeter", 503, "the node is stopping")
	want("/livez", 200, "ok")
	close(busy.GoOn)
	if _, err := answer.Struct(); err != nil {
		t.Error(err)
	}
	if err := <-closed; err != nil {
		t.Error(err)
	}
}

// TestHealthOfBusyObjects checks the health of objects that run a method without call.Go while other calls wait. A Kubernetes probe waits
// only one second.
func TestHealthOfBusyObjects(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	n, _ := start(t, configure(t, "n", func(c *vatwork.Config) { c.Health = "127.0.0.1:0" }))
	caller, _ := start(t, configure(t, "caller"))
	for name, host := range map[string]func(stuck) greeting.Greeter{
		"made by Spawn": func(s stuck) greeting.Greeter {
			g, err := vat.Spawn[greeting.Greeter](n.Vat(), greeting.Greeter_Methods, func() greeting.Greeter_Server { return s })
			if err != nil {
				t.Fatal(err)
			}
			return g
		},
		"of go-capnp": func(s stuck) greeting.Greeter { return greeting.Greeter_ServerToClient(s) },
	} {
		t.Run(name, func(t *testing.T) {
			busy := stuck{make(chan struct{}, 3)}
			if err := n.Publish(t.Context(), name, host(busy)); err != nil {
				t.Fatal(err)
			}
			g := vatwork.Find[greeting.Greeter](caller, name)
			defer g.Release()
			for range 3 {
				_, release := g.Greet(t.Context(), nil)
				defer release()
			}
			<-busy.entered
			// While the methods above run, only the host can answer these.
			if code, text := get(t, n, "/readyz/"+url.PathEscape(name)); code != 200 {
				t.Errorf("GET /readyz/%s = %d %q, want 200", name, code, text)
			}
			x, release := kernel.Borrow(g)
			defer release()
			if err := health.Answers(t.Context(), x); err != nil {
				t.Errorf("the caller asks for its health: %v", err)
			}
		})
	}
}

// stuck is a greeter whose method ends when its caller gives up.
type stuck struct{ entered chan struct{} }

func (s stuck) Greet(ctx context.Context, _ greeting.Greeter_greet) error {
	s.entered <- struct{}{}
	<-ctx.Done()
	return ctx.Err()
}

// An object that has panicked too often is not healthy.
func TestHealthOfStoppedObject(t *testing.T) {
	n, _ := start(t, configure(t, "n"))
	g, err := vat.Spawn[greeting.Greeter](n.Vat(), greeting.Greeter_Methods, func() greeting.Greeter_Server { return broken{} },
		vat.Supervised(actors.Policy{On: actors.Stop}))
	if err != nil {
		t.Fatal(err)
	}
	defer g.Release()
	_, release := g.Greet(t.Context(), nil)
	defer release()
	<-vat.Watch(t.Context(), n.Vat(), g)
	if err := health.Answers(t.Context(), vat.FromClient[ref.Ref](n.Vat(), capnp.Client(g.AddRef()))); err == nil || !strings.Contains(err.Error(), "has stopped") {
		t.Errorf("answers() = %v, want that the object has stopped", err)
	}
}

type broken struct{}

func (broken) Greet(context.Context, greeting.Greeter_greet) error { panic("broken") }

// Without Config.Metrics, the health server has no metrics.
func TestHealthWithoutMetrics(t *testing.T) {
	n, _ := start(t, configure(t, "n", func(c *vatwork.Config) { c.Health = "127.0.0.1:0" }))
	for path, want := range map[string]int{"/livez": 200, "/metrics": 404} {
		if got, _ := get(t, n, path); got != want {
			t.Errorf("GET %s = %d, want %d", path, got, want)
		}
	}
}

// Commands ask the control socket about objects at any node.
func TestHealthOfNames(t *testing.T) {
	longtests.Extra(t)
	host, _ := start(t, configure(t, "host"))
	n, _ := start(t, configure(t, "n"))
	if err := host.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(nodefixture.Slow{})); err != nil {
		t.Fatal(err)
	}
	wantState(t, n, "greeter", names.Live) // host may not have seen n when it published
	c, err := control.Dial(t.Context(), n.Data(), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ask := func(name string) (bool, error) { return c.Control.Health(t.Context(), name) }
	if _, err := ask(""); err != nil {
		t.Errorf("Health() = %v", err)
	}
	if found, err := ask("nothing"); found || err != nil {
		t.Errorf("Health(nothing) = %v, %v, want false, nil", found, err)
	}
	if found, err := ask("greeter"); !found || err != nil {
		t.Errorf("Health(greeter) = %v, %v, want true, nil", found, err)
	}
	if err := host.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := ask("greeter"); err == nil {
		t.Error("Health(greeter) after its host has closed = nil, want an error")
	}
}

// A function of BeforeStop may close the program's own listeners, so load balancers have to know of the stop by then.
func TestUnreadyDuringBeforeStop(t *testing.T) {
	n, _ := start(t, configure(t, "n", func(c *vatwork.Config) { c.Health, c.Grace = "127.0.0.1:0", time.Minute }))
	entered, resume, closed := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	n.BeforeStop(func(context.Context) {
		close(entered)
		<-resume
	})
	go func() { closed <- n.Close() }()
	<-entered
	for path, want := range map[string]int{"/readyz": 503, "/livez": 200} {
		if got, text := get(t, n, path); got != want {
			t.Errorf("GET %s = %d %q, want %d", path, got, text, want)
		}
	}
	close(resume)
	if err := <-closed; err != nil {
		t.Error(err)
	}
}
