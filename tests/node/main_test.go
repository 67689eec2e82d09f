package node

import (
	"context"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/vatwork/vatwork"
	api "github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/nodefixture"
	"github.com/vatwork/vatwork/vat/names"
)

func TestMain(m *testing.M) { fixture.NodeMain(m) }

// addressOf returns n in the format of ClientConfig.Nodes.
func addressOf(n *vatwork.Node) string {
	return string(n.Vat().ID()) + "@" + strings.TrimPrefix(n.Vat().Addrs()[0], "tcp!")
}

// counted is a greeter that counts who was greeted.
type counted struct {
	mu    *sync.Mutex
	names map[string]int
}

func (c counted) Greet(_ context.Context, call greeting.Greeter_greet) error {
	name, err := call.Args().Name()
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.names[name]++
	return nil
}

var greet = nodefixture.Greet

// simulate runs f in virtual time, with simulated sockets and without syncing files.
func simulate(t *testing.T, f func(*testing.T)) {
	t.Helper()
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) { f(t) })
}

// configure returns the configuration of a node, with all changes applied.
func configure(t *testing.T, name string, change ...func(*vatwork.Config)) vatwork.Config {
	t.Helper()
	cfg := vatwork.Config{Name: name, Data: fixture.DataDir(t)}
	for _, f := range change {
		f(&cfg)
	}
	return cfg
}

// joining makes a node join the cluster of n.
func joining(n *vatwork.Node) func(*vatwork.Config) {
	return func(c *vatwork.Config) { c.Join = []string{n.Member().GossipAddr()} }
}

func allowing(list string) func(*vatwork.Config) { return func(c *vatwork.Config) { c.Allow = list } }

func beOpen(c *vatwork.Config) { c.Open = true }

// start starts a node, and ends it with the test.
func start(t *testing.T, cfg vatwork.Config) (*vatwork.Node, *fixture.Log) {
	t.Helper()
	log := &fixture.Log{}
	cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	n, err := vatwork.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	journals.Store(n, log)
	t.Cleanup(func() {
		journals.Delete(n)
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	return n, log
}

// journals has the *fixture.Log of each node that start has started.
var journals sync.Map

var servedAt = regexp.MustCompile(`msg="web pages served".* at=(\S+)`)

// webURLs returns the address of each of n's web servers, as its log reports them.
func webURLs(n *vatwork.Node) (urls []string) {
	log, _ := journals.Load(n)
	for _, m := range servedAt.FindAllStringSubmatch(log.(*fixture.Log).String(), -1) {
		urls = append(urls, m[1])
	}
	return urls
}

var writeFile = fixture.WriteFile

// greeter says which node answers.
type greeter struct{ node string }

func (g greeter) Greet(_ context.Context, call greeting.Greeter_greet) error {
	results, err := call.AllocResults()
	if err != nil {
		return err
	}
	return results.SetGreeting("This is " + g.node + ".")
}

// wantState waits until n sees the name in the state want.
func wantState(t *testing.T, n *vatwork.Node, name string, want names.State) {
	t.Helper()
	d := n.Directory()
	defer d.Release()
	for r, err := range names.Watch(t.Context(), d, name) {
		if err != nil {
			t.Fatal(err)
		}
		if r.State == want {
			return
		}
	}
}

// greetFunc is a Greeter.
type greetFunc func(name string) (string, error)

func (f greetFunc) Greet(_ context.Context, name string) (string, error) { return f(name) }

func greeterSaying(text string) api.Greeter {
	return api.NewGreeter(greetFunc(func(string) (string, error) { return text, nil }))
}

type helloGreeter struct{}

func (helloGreeter) Greet(context.Context, string) (string, error) { return "Hello!", nil }
