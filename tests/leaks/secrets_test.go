package leaks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/telemetry"
	"github.com/vatwork/vatwork/web"
)

const (
	secretMetadata = "SECRET-token"
	secretPanic    = "SECRET-password"
	secretKey      = "SECRET ann@example.com"
	secretActor    = "SECRET-actor"
	secretDatabase = "simulated database" // begins each error of nodetest's database
)

// A scene has a durable object at the node "host" that fails in many ways. Outsiders reach it through the node "gateway".
type scene struct {
	*testing.T
	sim           *nodetest.Simulation
	host, gateway *vatwork.Node
	spans         *tracetest.SpanRecorder
	visitor       Desk
	spawned       atomic.Int32
}

func newScene(t *testing.T, sim *nodetest.Simulation) *scene {
	s := &scene{T: t, sim: sim, spans: tracetest.NewSpanRecorder()}
	configure := func(c *vatwork.Config) {
		c.HTTP, c.Metrics, c.Health, c.RefuseIntroduced = "127.0.0.1:8080", "127.0.0.1:8080", "127.0.0.1:8080", true
		c.Telemetry = must(telemetry.New(telemetry.Config{TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(s.spans))}))
	}
	s.host, s.gateway = sim.Start("host", configure), sim.Start("gateway", configure)
	serve(t, s.host, saved.ServeOptions{Shared: sim.Database(s.host)}, desk{
		ask:  s.ask,
		join: func(_ context.Context, other Desk) error { s.visitor = other; return nil },
	})
	return s
}

func (s *scene) spawn(options ...vat.SpawnOption) Desk {
	return must(vat.Spawn[Desk](s.host.Vat(), DeskMethods, func() DeskServer { return desk{ask: s.ask} }, options...))
}

// failures are the arguments for which ask fails with a secret.
var failures = []string{
	"panic", "plain panic", "failed constructor", "private panic", "stopped actor", "restarted actor", "full mailbox", "many errors", "blocked",
}

func (s *scene) ask(ctx context.Context, how string) (_ string, err error) {
	switch how {
	case "share":
		return grant(ctx, "guest")
	case "visitor":
		return s.visitor.Ask(vat.Tail(ctx), "")
	case "write":
		return "", saved.Write(ctx, saved.Recipe(State{Count: 1}))
	case "panic":
		panic(errors.New(secretPanic))
	case "plain panic":
		return NewDesk(desk{ask: s.ask}).Ask(ctx, "panic")
	case "failed constructor":
		x := must(vat.Spawn[Desk](s.host.Vat(), DeskMethods, func() DeskServer { panic(secretPanic) },
			vat.Named(fmt.Sprint(secretActor, s.spawned.Add(1))), vat.Supervised(actors.Policy{On: actors.Stop})))
		return x.Ask(ctx, "")
	case "private panic":
		construct := func(context.Context, vat.Actor) (*desk, error) { return &desk{}, nil }
		p := must(vat.SpawnPrivate(s.host.Vat(), construct, vat.Named(fmt.Sprint(secretActor, s.spawned.Add(1)))))
		return vat.Ask(ctx, p, func(*desk, context.Context) (string, error) { panic(secretPanic) })
	case "restarted actor":
		x := s.spawn(vat.Named(fmt.Sprint(secretActor, s.spawned.Add(1))))
		time.AfterFunc(time.Second, func() { _ = s.host.Vat().RestartActor(ctx, fmt.Sprint("object/", secretActor, s.spawned.Load())) })
		return x.Ask(ctx, "wait")
	case "wait":
		vat.Go(ctx)
		<-ctx.Done()
		return "", context.Cause(ctx)
	case "stopped actor":
		x := s.spawn(vat.Named(secretActor))
		check(s.T, vat.Stop(ctx, s.host.Vat(), x, nil))
		return x.Ask(ctx, "")
	case "full mailbox":
		x := s.spawn(vat.Named(secretActor+"-full"), vat.Admitting(actors.Admission{Calls: 1, Bytes: 1}))
		defer vat.Stop(ctx, s.host.Vat(), x, nil)
		return x.Ask(ctx, "too large")
	case "many errors": // Their marks exceed the details of an exception.
		for range 20 {
			_, failure := desks.At(s.host, fmt.Sprint(secretKey, len(fmt.Sprint(err)))).Ask(ctx, "panic")
			err = errors.Join(err, failure)
		}
		return "", err
	case "sleep":
		time.Sleep(10 * time.Second)
	case "blocked":
		other := desks.At(s.host, secretKey+" too")
		check(s.T, other.Tell(vat.OneWay(ctx), "sleep"))
		ctx, cancel := context.WithTimeout(ctx, 8*time.Second)
		defer cancel()
		return other.Ask(ctx, "")
	}
	return "", nil
}

// provoke makes the object fail for one caller, and returns the errors.
func (s *scene) provoke(x Desk) string {
	var errs []error
	for _, how := range failures {
		_, err := x.Ask(s.Context(), how)
		if errs = append(errs, err); err == nil || strings.HasSuffix(how, "panic") && !errors.Is(err, vat.Panicked) {
			s.Errorf("%s: the error is %v", how, err)
		}
	}
	var messages sync.WaitGroup
	for range 3 { // Those of a batch fail in its results.
		messages.Go(func() { _ = x.Tell(vat.OneWay(s.Context()), "plain panic") })
	}
	messages.Wait()
	check(s.T, x.Tell(vat.OneWay(s.Context()), "sleep"))
	time.Sleep(time.Second)
	ctx, cancel := context.WithTimeout(s.Context(), 7*time.Second) // The caller's vat asks what the call is waiting for.
	defer cancel()
	_, blocked := x.Ask(ctx, "")
	time.Sleep(5 * time.Second)
	return errors.Join(append(errs, blocked)...).Error()
}

// get returns a page of a node's web server, for a visitor without the token.
func get(node *vatwork.Node, path string) string {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		return machine.Dial(ctx, node.Logger(), network, address)
	}}}
	response := must(client.Get("http://127.0.0.1:8080" + path))
	defer response.Body.Close()
	return string(must(io.ReadAll(response.Body)))
}

// TestNoSecretReachesOutsiders plants secrets in metadata, a panic, a key, an actor's name, a link and a database error, and searches
// all that outsiders receive. A member gets each of them.
func TestNoSecretReachesOutsiders(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s, ctx := newScene(t, sim), t.Context()
		object := desks.At(s.gateway, secretKey)
		link := must(object.Ask(ctx, "share"))
		shared := saved.Live[Desk](s.gateway, link)
		check(t, vatwork.Publish(ctx, s.gateway, "desk", object))
		vatwork.PublishFor(s.gateway, "own", func(context.Context, transport.VatID) (Desk, error) { return shared, nil })

		guest, trusted := (&room{node: s.gateway}).dialLobby(t), sim.Dial("trusted")
		listener, peer := make(fixture.Listener), sim.Dial("peer").Vat()
		go vatwork.ServeTwoParty(s.gateway, closeOnce{listener, sync.OnceValue(listener.Close)}, shared)
		near, far := net.Pipe()
		listener <- far
		outsiders := map[string]Desk{
			"guest": vatwork.Find[Desk](guest, "own"), "client": vatwork.Find[Desk](trusted, "desk"),
			"two-party peer": vat.FromClient[Desk](peer, must(peer.AttachTwoParty(near))),
		}
		received := map[string]*fixture.Log{
			"guest": tap(guest.Vat()), "client": tap(trusted.Vat()), "two-party peer": tap(peer), "page": {}, "span": {}, "visitor": {},
		}
		pages := web.NewHandler(s.gateway, web.Options{})
		check(t, web.Publish(pages, "desk", shared, RegisterSchema))
		askAsPage := func(how string) {
			w, body := httptest.NewRecorder(), fmt.Sprintf(`["push",["pipeline",0,["ask"],[%q]]]`+"\n"+`["pull",1]`, how)
			pages.ServeHTTP(w, httptest.NewRequest("POST", "http://localhost/desk", strings.NewReader(body)))
			if fmt.Fprint(received["page"], w.Body); !strings.Contains(w.Body.String(), "reject") {
				t.Errorf("%s: the page gets %s", how, w.Body)
			}
		}

		ofMember := s.provoke(object)
		for _, x := range outsiders {
			s.provoke(x)
		}
		for _, how := range failures {
			askAsPage(how)
		}
		spy := desk{ask: func(ctx context.Context, _ string) (string, error) { return fmt.Sprint(vat.Metadata(ctx)), nil }}
		for _, x := range []Desk{outsiders["guest"], outsiders["two-party peer"], object} {
			check(t, x.Join(ctx, NewDesk(spy)))
			ofMember += must(object.Ask(vat.WithMetadata(ctx, "authorization", secretMetadata), "visitor"))
		}
		for _, x := range []Desk{object, outsiders["guest"], outsiders["client"], outsiders["two-party peer"], {}} {
			must(object.Ask(ctx, "write"))
			sim.BreakDatabase(nodetest.DatabaseDown)
			if x.IsValid() {
				_, err := x.Ask(ctx, "write")
				ofMember += fmt.Sprint(err)
			} else {
				askAsPage("write")
			}
			for _, path := range []string{"/", "/vat", "/actors", "/objects", "/references", "/handoffs", "/metrics", "/readyz", "/readyz/desk"} {
				fmt.Fprint(received["visitor"], get(s.host, path), get(s.gateway, path))
			}
			sim.Heal()
			time.Sleep(5 * time.Second)
		}
		for _, span := range s.spans.Ended() {
			fmt.Fprintln(received["span"], span.Name(), span.Status(), span.Attributes(), span.Events())
		}

		secrets := []string{secretMetadata, secretPanic, secretKey, secretActor, secretDatabase}
		for _, secret := range secrets {
			if !strings.Contains(ofMember, secret) {
				t.Errorf("a member doesn't get %q:\n%s", secret, ofMember)
			}
		}
		for who, log := range received {
			for _, secret := range append(secrets, "SECRET", tokenOf(link), fixture.DashboardToken(s.host.Data())) {
				if text := log.String(); text == "" {
					t.Fatalf("the %s has received nothing", who)
				} else if i := strings.Index(text, secret); i >= 0 {
					t.Errorf("the %s gets %q: %q", who, secret, text[max(i-200, 0):min(i+100, len(text))])
				}
			}
		}
	})
}

// A closeOnce is a listener that may be closed twice.
type closeOnce struct {
	net.Listener
	close func() error
}

func (l closeOnce) Close() error { return l.close() }

// tokenOf returns the secret part of a grant's link.
func tokenOf(link string) string {
	return strings.Split(strings.TrimPrefix(link, storeapi.GrantScheme), "/")[1]
}

// TestClientHidesPanicFromGuest lets a listening guest call a client's callback directly, where no node can redact the error.
func TestClientHidesPanicFromGuest(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		r := startRoom(t, sim)
		ofGuest, guest := r.dial(t, sim, "listening guest", "guest")
		received := tap(guest)
		check(t, ofGuest.Join(t.Context(), NewDesk(desk{join: func(ctx context.Context, other Desk) error { return other.Tell(ctx, "") }})))
		room, _ := r.dial(t, sim, "allowlisted", "alice")
		job, callback := room.Open(t.Context(), ""), NewDesk(desk{tell: func(context.Context, string) error { panic(secretPanic) }})
		for range 2 {
			if err := job.Join(t.Context(), callback); !errors.Is(err, vat.Panicked) || strings.Contains(received.String(), secretPanic) {
				t.Errorf("the guest's call returns %v", err)
			}
			time.Sleep(time.Second)
		}
		check(t, room.Join(t.Context(), callback))
		fixture.WantError(t, r.visitor.Tell(t.Context(), ""), secretPanic)
	})
}

// TestDirectoryHidesPanic shows that the reason why a name is gone, which here is a panic, reaches only members.
func TestDirectoryHidesPanic(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, b := t.Context(), sim.Start("b")
		sim.Deploy("a", func(context.Context, *vatwork.Node) error { return nil }, func(c *vatwork.Config) { c.Health = "127.0.0.1:8080" })
		a := sim.Node("a")
		x := must(vat.Spawn[Desk](a.Vat(), DeskMethods, func() DeskServer {
			return desk{tell: func(context.Context, string) error { panic(secretPanic) }}
		}, vat.Named(secretActor), vat.Supervised(actors.Policy{On: actors.Stop})))
		check(t, vatwork.Publish(ctx, a, "desk", x))
		client := sim.Dial("client")
		received, directory, ofMember := tap(client.Vat()), client.Directory(), b.Directory()
		defer directory.Release()
		defer ofMember.Release()
		_ = vatwork.Find[Desk](client, "desk").Tell(ctx, "")
		time.Sleep(time.Second)
		must(names.List(ctx, directory))
		if r := must(names.Describe(ctx, directory, "desk")); r.State != names.Gone || strings.Contains(received.String(), "SECRET") {
			t.Errorf("the client gets %+v, and has received %q", r, received)
		}
		if r := must(names.Describe(ctx, ofMember, "desk")); !strings.Contains(r.Why, secretPanic) {
			t.Errorf("a member gets %+v", r)
		}
		if page := get(a, "/readyz"); !strings.Contains(page, "desk") || strings.Contains(page, "SECRET") {
			t.Errorf("/readyz says %q", page)
		}
	})
}
