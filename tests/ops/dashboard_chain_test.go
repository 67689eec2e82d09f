package ops

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/node/dashboard/handoffs"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/vaultapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// A window is a step of a chain. Its methods next, later and early all return the result of a function, so that a diagram tells the
// steps apart.
type window struct {
	vaultapi.WindowServer
	step func(context.Context) (vaultapi.Window, error)
}

func (w window) Next(ctx context.Context) (vaultapi.Window, error)  { return w.step(ctx) }
func (w window) Later(ctx context.Context) (vaultapi.Window, error) { return w.step(ctx) }
func (w window) Early(ctx context.Context) (vaultapi.Window, error) { return w.step(ctx) }
func (window) Look(context.Context, uint32) (uint32, error)         { return 0, nil }

// newWindow returns a new object, whose results are new objects again.
func newWindow(ctx context.Context) (vaultapi.Window, error) {
	return vat.Give(ctx, vaultapi.NewWindow(window{step: newWindow})), nil
}

// A chainScene has nodes that publish windows under their own names.
type chainScene struct {
	*nodetest.Cluster
	t     *testing.T
	alice *vatwork.Node
}

func withVaultSchema(c *vatwork.Config) { c.Schemas = append(c.Schemas, vaultapi.RegisterSchema) }

// host starts a node that makes new windows.
func (s chainScene) host(name string, opts ...func(*vatwork.Config)) *vatwork.Node {
	n := s.Start(name, append(opts, withVaultSchema)...)
	check(s.t, vatwork.Publish(s.t.Context(), n, name+"'s window", vaultapi.NewWindow(window{step: newWindow})))
	return n
}

// broker starts a node whose results lead to the window of another one, in one of three ways.
func (s chainScene) broker(name, way, to string, opts ...func(*vatwork.Config)) *vatwork.Node {
	n := s.Start(name, append(opts, withVaultSchema)...)
	target, err := vatwork.Lookup[vaultapi.Window](s.t.Context(), n, to+"'s window")
	check(s.t, err)
	check(s.t, vatwork.Publish(s.t.Context(), n, name+"'s window", vaultapi.NewWindow(window{step: func(ctx context.Context) (vaultapi.Window, error) {
		switch way {
		case "tail":
			return target.Next(vat.Tail(ctx)), nil
		case "promise":
			promise, resolver := vat.NewPromise[vaultapi.Window](n.Vat())
			time.AfterFunc(200*time.Millisecond, func() { resolver.Fulfill(target) })
			return vat.Give(ctx, promise), nil
		}
		return target, nil
	}})))
	return n
}

// run calls next on bob's window, and then makes further calls, each on the previous result. It returns their names.
func (s chainScene) run(from vatwork.Finder, steps int, isWaiting bool) (methods []string) {
	ctx := s.t.Context()
	x := vatwork.Find[vaultapi.Window](from, "bob's window")
	methods = []string{"next", "later", "early"}[:steps]
	for _, step := range []func(vaultapi.Window, context.Context) vaultapi.Window{vaultapi.Window.Next, vaultapi.Window.Later, vaultapi.Window.Early}[:steps] {
		x = step(x, ctx)
		defer x.Release()
		if isWaiting {
			check(s.t, x.Resolve(ctx))
		}
	}
	_, err := x.Look(ctx, 0)
	check(s.t, err)
	time.Sleep(3 * time.Second)
	return append(methods, "look")
}

// wantChains expects that a page has a number of complete diagrams and nothing else, each with the calls of some methods in order.
func wantChains(t *testing.T, page string, count int, caller string, methods []string) {
	t.Helper()
	diagrams := strings.Split(page, `<article class="handoff"`)[1:]
	if len(diagrams) != count || strings.Count(page, `class="handoff"`) != count {
		t.Fatalf("the page has %d diagrams, want %d and no other handoff:\n%s", len(diagrams), count, textOf(page))
	}
	calls := caller + " calls " + strings.Join(methods, `\b.* `+caller+" calls ") + `\b.* answers look\b`
	for _, d := range diagrams {
		text := textOf(d)
		if !regexp.MustCompile(calls).MatchString(text) {
			t.Errorf("the diagram doesn't match %q:\n%s", calls, text)
		}
		if twice := repeated(d); twice != "" {
			t.Errorf("the diagram has %q twice:\n%s", twice, text)
		}
		if wrong := regexp.MustCompile(`no record|exception|error|0x\w{8}|a call\b|a method|under way|unknown|more messages`).FindString(text); wrong != "" {
			t.Errorf("the diagram has %q:\n%s", wrong, text)
		}
	}
}

// repeated returns a message with a nonce that a diagram has twice on the same link, or "".
func repeated(diagram string) string {
	seen := map[string]bool{}
	for _, m := range regexp.MustCompile(`class="arrow ([^"]*)".*?<small>([^<]*)`).FindAllStringSubmatch(diagram, -1) {
		if seen[m[1]+m[2]] && strings.Contains(m[2], "nonce") {
			return m[2]
		}
		seen[m[1]+m[2]] = true
	}
	return ""
}

// One diagram shows a whole chain, on each node's dashboard. The second chain reuses the IDs of the first, and has all connections.
func TestDashboardShowsWholeChains(t *testing.T) {
	for _, ways := range []string{"held", "promise", "tail", "tail tail", "promise tail", "tail promise", "tail held", "held promise"} {
		for _, shape := range []string{"1 pipelined", "2 pipelined", "3 pipelined", "3 waiting"} {
			t.Run(ways+"/"+shape, func(t *testing.T) {
				if shape != "3 pipelined" && ways != "promise" {
					longtests.Extra(t)
				}
				nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
					s := chainScene{sim.Cluster, t, sim.Start("alice", withDashboard)}
					nodes, lanes := []*vatwork.Node{s.alice, s.host("carol", withDashboard)}, "alice bob carol"
					first, second, hasFourth := strings.Cut(ways, " ")
					next := "carol"
					if hasFourth {
						nodes, next, lanes = append(nodes, s.broker("dave", second, "carol", withDashboard)), "dave", "alice bob dave carol"
					}
					nodes = append(nodes, s.broker("bob", first, next, withDashboard))
					var pages []func() string
					for _, n := range nodes {
						pages = append(pages, openPage(t, n, "8080/handoffs"))
					}
					time.Sleep(3 * time.Second)
					steps, isWaiting := int(shape[0]-'0'), strings.HasSuffix(shape, "waiting")
					s.run(s.alice, steps, isWaiting)
					methods := s.run(s.alice, steps, isWaiting)
					if hasFourth && first != "tail" && steps == 1 { // Only later steps lead on from dave.
						lanes = "alice bob dave"
					}
					for _, page := range pages {
						wantChains(t, page(), 2, "alice", methods)
						text := textOf(page())
						if strings.Count(text, " "+lanes+" 0 ") != 2 {
							t.Errorf("want the lanes %q in both diagrams:\n%s", lanes, text)
						}
						if isNamed := strings.Contains(text, "published as"); isNamed == (ways == "tail" || ways == "tail tail") {
							t.Errorf("only published objects have names, but the page says:\n%s", text)
						}
					}
				})
			})
		}
	}
}

// A diagram appears only once all nodes have told their parts, whenever its chain runs.
func TestDashboardShowsNoFragments(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s := chainScene{sim.Cluster, t, sim.Start("alice")}
		page := openPage(t, s.host("carol", withDashboard), "8080/handoffs")
		s.broker("bob", "promise", "carol")
		time.Sleep(3 * time.Second)
		for i := range 4 {
			var running sync.WaitGroup
			running.Go(func() { s.run(s.alice, 2, false) })
			for range 11 {
				time.Sleep(300 * time.Millisecond)
				wantChains(t, page(), strings.Count(page(), "<article"), "alice", []string{"next", "later", "look"})
			}
			running.Wait()
			wantChains(t, page(), i+1, "alice", []string{"next", "later", "look"})
		}
	})
}

// Chains that run at the same time, through the same objects, stay apart.
func TestDashboardKeepsChainsApart(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s := chainScene{sim.Cluster, t, sim.Start("alice")}
		page := openPage(t, s.host("carol", withDashboard), "8080/handoffs")
		s.broker("bob", "promise", "carol")
		time.Sleep(3 * time.Second)
		var all sync.WaitGroup
		for range 5 {
			all.Go(func() { s.run(s.alice, 2, false) })
		}
		all.Wait()
		wantChains(t, page(), 5, "alice", []string{"next", "later", "look"})
		if text := textOf(page()); strings.Count(text, "alice calls look") != 5 || strings.Count(text, "published as carol's window") != 5 {
			t.Errorf("want one last call and one name in each diagram:\n%s", text)
		}
	})
}

// A client tells no dashboard anything, but the nodes see all of its messages.
func TestDashboardShowsChainOfClient(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s := chainScene{Cluster: sim.Cluster, t: t}
		page := openPage(t, s.host("carol", withDashboard), "8080/handoffs")
		bob := s.broker("bob", "tail", "carol")
		client := sim.Dial("laptop", func(c *vatwork.ClientConfig) {
			c.Listen, c.Nodes = "127.0.0.1:7100", []string{string(bob.Vat().ID()) + "@" + bob.Vat().Addrs()[0]}
		})
		time.Sleep(3 * time.Second)
		s.run(client, 2, false) // The first results return through bob, because carol has no connection to the client.
		s.run(client, 2, false)
		diagrams := strings.Split(page(), "<article")[1:]
		if len(diagrams) != 2 {
			t.Fatalf("want two diagrams:\n%s", textOf(page()))
		}
		for i, end := range []string{"carol answers look directly", "bob answers look return .* marker arrived"} {
			want := `bob hands carol's object to \w+.* calls next .* calls later.* calls look.* ` + end
			if text := textOf(diagrams[i]); !regexp.MustCompile(want).MatchString(text) || strings.Contains(text, "exception") {
				t.Errorf("the diagram doesn't match %q, or has an exception:\n%s", want, text)
			}
		}
	})
}

// A tail call returns a published object, which is an actor, a plain object, or a narrowed reference.
func TestDashboardNamesForwardedObject(t *testing.T) {
	for _, kind := range []string{"actor", "plain", "narrowed"} {
		t.Run(kind, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				s, ctx := chainScene{sim.Cluster, t, sim.Start("alice", withDashboard)}, t.Context()
				carol, x := sim.Start("carol"), vaultapi.NewWindow(window{})
				var err error
				switch kind {
				case "actor":
					x, err = vat.Spawn[vaultapi.Window](carol.Vat(), vaultapi.WindowMethods, func() vaultapi.WindowServer { return window{} })
				case "narrowed":
					x, _, err = vat.Narrow(ctx, carol.Vat(), x)
				}
				front := vaultapi.NewWindow(window{step: func(context.Context) (vaultapi.Window, error) { return x, nil }})
				check(t, errors.Join(err, vatwork.Publish(ctx, carol, "<vault>", x), vatwork.Publish(ctx, carol, "carol's window", front)))
				s.broker("bob", "tail", "carol")
				want := openView(t, s.alice, "8080/handoffs")
				time.Sleep(3 * time.Second)
				s.run(s.alice, 1, false)
				want(`bob hands carol's object to alice done [\d:]+ published as <vault> alice bob carol`)
			})
		})
	}
}

// A handoff without any recorded message is listed without a diagram. A tail call without a reference is no handoff.
func TestDashboardHasNoEmptyDiagram(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s := chainScene{sim.Cluster, t, sim.Start("alice", withDashboard)}
		carol := s.host("carol")
		bob := s.broker("bob", "tail", "carol")
		s.run(s.alice, 1, false)
		page := openPage(t, s.alice, "8080/handoffs")
		time.Sleep(3 * time.Second)
		check(t, call(idle.serveAs(t, sim, "plain", carol, bob), "", time.Minute))
		target, err := vatwork.Lookup[greeting.Greeter](t.Context(), bob, "plain")
		check(t, err)
		forward := program(func(ctx context.Context, _ string) error { return greetInTail(ctx, target) })
		x := forward.serveAs(t, sim, "actor", bob, s.alice)
		for range 3 * handoffs.MaxOwn {
			check(t, call(x, "", time.Minute))
		}
		time.Sleep(10 * time.Second)
		want := `^Handoffs bob hands carol's object to alice done [\d:]+ carol sent it with the answer to a call that bob had forwarded\. [^.]*\. Handoffs with`
		if text := textOf(page()); !regexp.MustCompile(want).MatchString(text) || strings.Contains(page(), "<article") {
			t.Errorf("want no diagram, and %q:\n%s", want, text)
		}
	})
}

// After a burst that nobody has watched, the counts are complete, no handoff seems stuck, and a lone one has its diagram.
func TestDashboardAfterBurst(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s := chainScene{sim.Cluster, t, sim.Start("alice", withDashboard)}
		s.host("carol", withDashboard)
		s.broker("bob", "held", "carol", withDashboard)
		s.broker("dave", "held", "carol")
		handOff := func(by string) {
			x := vatwork.Find[vaultapi.Window](s.alice, by+"'s window").Next(t.Context())
			check(t, x.Resolve(t.Context()))
			x.Release()
		}
		var all sync.WaitGroup
		for range 50 {
			all.Go(func() {
				for range 10 {
					handOff("bob")
				}
			})
		}
		all.Wait()
		time.Sleep(2 * time.Second)
		handOff("dave")
		page := openPage(t, s.alice, "8080/handoffs")
		time.Sleep(3 * time.Second)
		want := `^Handoffs dave hands carol's object to alice done [^+]* alice dave carol .* 501 done`
		if text := textOf(page()); !regexp.MustCompile(want).MatchString(text) || strings.Contains(text, "under way") {
			t.Errorf("want %q, and no handoff under way:\n%s", want, text)
		}
	})
}
