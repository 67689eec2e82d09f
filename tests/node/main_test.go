package node

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/vatwork/vatwork"
	api "github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/sim"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/vat/names"
)

func TestMain(m *testing.M) {
	// Nodes without Config.GossipKey keep one there, and find each other.
	folder, err := os.MkdirTemp("", "config")
	if err != nil {
		panic(err)
	}
	os.Setenv("XDG_CONFIG_HOME", folder)
	// The gossip ends without waiting for its last probe.
	ignoreProbes := goleak.IgnoreTopFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode")
	goleak.VerifyTestMain(m, ignoreProbes, goleak.Cleanup(func(code int) {
		os.RemoveAll(folder)
		os.Exit(code)
	}))
}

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

func greet(ctx context.Context, g greeting.Greeter, name string) error {
	answer, release := g.Greet(ctx, func(p greeting.Greeter_greet_Params) error { return p.SetName(name) })
	defer release()
	_, err := answer.Struct()
	return err
}

// A journal is a log that a test can read while the node runs.
type journal struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(p)
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

// simulate runs f in virtual time, with simulated sockets and without syncing files.
func simulate(t *testing.T, f func(*testing.T)) {
	t.Helper()
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) { f(t) })
}

// configure returns the configuration of a node, with all changes applied.
func configure(t *testing.T, name string, change ...func(*vatwork.Config)) vatwork.Config {
	t.Helper()
	cfg := vatwork.Config{Name: name, Data: folderFor(t)}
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

// folderFor returns a path for a data folder. It is short enough for a socket.
func folderFor(t *testing.T) string {
	t.Helper()
	folder, err := os.MkdirTemp("", "vn")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(folder) })
	return filepath.Join(folder, "d")
}

// start starts a node, and ends it with the test.
func start(t *testing.T, cfg vatwork.Config) (*vatwork.Node, *journal) {
	t.Helper()
	log := &journal{}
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

// journals has the *journal of each node that start has started.
var journals sync.Map

var servedAt = regexp.MustCompile(`msg="web pages served".* at=(\S+)`)

// webURLs returns the address of each of n's web servers, as its log reports them.
func webURLs(n *vatwork.Node) (urls []string) {
	log, _ := journals.Load(n)
	for _, m := range servedAt.FindAllStringSubmatch(log.(*journal).String(), -1) {
		urls = append(urls, m[1])
	}
	return urls
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// greeter says which node answers.
type greeter struct{ node string }

func (g greeter) Greet(_ context.Context, call greeting.Greeter_greet) error {
	results, err := call.AllocResults()
	if err != nil {
		return err
	}
	return results.SetGreeting("This is " + g.node + ".")
}

// slow is a greeter that answers when goOn is closed.
type slow struct{ entered, goOn chan struct{} }

func (s slow) Greet(ctx context.Context, call greeting.Greeter_greet) error {
	close(s.entered)
	select {
	case <-s.goOn:
	case <-ctx.Done():
		return ctx.Err()
	}
	res, err := call.AllocResults()
	if err != nil {
		return err
	}
	return res.SetGreeting("done")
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
