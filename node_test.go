package vatwork

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/internal/node/membership"
	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/nodefixture"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
)

func TestMain(m *testing.M) { fixture.NodeMain(m) }

// simulate runs f in virtual time, with simulated sockets and without syncing files.
func simulate(t *testing.T, f func(*testing.T)) {
	t.Helper()
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) { f(t) })
}

// configure returns the configuration of a node, with all changes applied.
func configure(t *testing.T, name string, change ...func(*Config)) Config {
	t.Helper()
	cfg := Config{Name: name, Data: fixture.DataDir(t)}
	for _, f := range change {
		f(&cfg)
	}
	return cfg
}

// joining makes a node join the cluster of n.
func joining(n *Node) func(*Config) {
	return func(c *Config) { c.Join = []string{n.Member().GossipAddr()} }
}

func allowing(list string) func(*Config) { return func(c *Config) { c.Allow = list } }

func beOpen(c *Config) { c.Open = true }

// start starts a node, and ends it with the test.
func start(t *testing.T, cfg Config) (*Node, *fixture.Log) {
	t.Helper()
	log := &fixture.Log{}
	cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	n, err := Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.tearDown(); err != nil && !errors.Is(err, os.ErrClosed) {
			t.Error(err)
		}
	})
	return n, log
}

// A start that fails leaves nothing running: see TestMain.
func TestStartErrors(t *testing.T) {
	running, _ := start(t, configure(t, "first"))
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	port := busy.Addr().String()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	with := func(change func(*Config)) Config { return configure(t, "second", change) }
	for _, c := range []struct {
		name string
		cfg  Config
		want string
	}{
		{"a folder in use", with(func(c *Config) { c.Data = running.cfg.Data }), "another node runs on it (process "},
		{"a port in use", with(func(c *Config) { c.Listen = port }), "Config.Listen " + port + " is in use"},
		{"a gossip port in use", with(func(c *Config) { c.Gossip = port }), "Config.Gossip " + port + " is in use"},
		{"a metrics port in use", with(func(c *Config) { c.Metrics = port }), "Config.Metrics " + port + " is in use"},
		{"a health port in use", with(func(c *Config) { c.Health = port }), "Config.Health " + port + " is in use"},
		{"an address of another machine", with(func(c *Config) { c.Listen, c.Open = "192.0.2.1:0", true }), "is no address of this machine"},
		{"a folder that cannot be", with(func(c *Config) { c.Data = filepath.Join(file, "d") }), "Config.Data"},
		{"a long path", with(func(c *Config) { c.Data += strings.Repeat("/long", 30) }), "too long for a socket"},
		{"a name that is taken", configure(t, "first", joining(running)), "name"},
		{"a bad key", with(func(c *Config) { writeFile(t, filepath.Join(c.Data, "key.pem"), "no key") }), "key file"},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.cfg.Logger = slog.New(slog.DiscardHandler)
			n, err := Start(t.Context(), c.cfg)
			if err == nil {
				t.Errorf("Start() = nil, want an error with %q; Close() = %v", c.want, n.Close())
			} else if !strings.Contains(err.Error(), c.want) {
				t.Errorf("Start() = %v, want an error with %q", err, c.want)
			}
		})
	}
}

var writeFile = fixture.WriteFile

// A node starts alone if no address of Config.Join answers, and logs that.
func TestStartWithoutSeed(t *testing.T) {
	_, log := start(t, configure(t, "n", func(c *Config) { c.Join = []string{"127.0.0.1:1"} }))
	if !strings.Contains(log.String(), "no member answers, trying again") || !strings.Contains(log.String(), "127.0.0.1:1") {
		t.Errorf("the log does not say that the node is alone:\n%s", log)
	}
}

// Only the user who runs the node can use its control socket. Close removes the socket.
func TestControlSocket(t *testing.T) {
	n, _ := start(t, configure(t, "n"))
	info, err := os.Stat(filepath.Join(n.cfg.Data, "control.sock"))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the control socket has mode %v, %v, want 0600", info.Mode(), err)
	}
	c, err := control.Dial(t.Context(), n.cfg.Data, 0)
	if err != nil {
		t.Fatal(err)
	}
	if status, err := c.Control.Status(t.Context()); err != nil || status.ID != string(n.key.ID()) {
		t.Errorf("Status() has id %s, %v, want %s", status.ID, err, n.key.ID())
	}
	if err := errors.Join(c.Close(), n.Close()); err != nil {
		t.Error(err)
	}
	var none *control.NotRunningError
	if _, err := control.Dial(t.Context(), n.cfg.Data, 0); !errors.As(err, &none) {
		t.Errorf("Dial() after Close = %v, want *NotRunningError", err)
	}
}

// A vat that is not allowed is refused, logged and counted. It can connect after a reload with its
// id in the list.
func TestAllow(t *testing.T) {
	list := filepath.Join(t.TempDir(), "allow")
	writeFile(t, list, "# empty\n")
	n, log := start(t, configure(t, "n", allowing(list)))
	n.member.Admission().Patience = time.Millisecond // nobody else joins
	key, err := transport.NewIdentity()
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(greeter{"n"})); err != nil {
		t.Fatal(err)
	}
	ask := func() error {
		network, err := transport.ListenTLS("", key, transport.Config{Name: "client"})
		if err != nil {
			t.Fatal(err)
		}
		v, err := vat.New(vat.Config{Network: network})
		if err != nil {
			t.Fatal(err)
		}
		defer kernel.Of(v).Abort()
		d := names.Directory(v.Bootstrap(t.Context(), n.key.ID(), n.network.Addrs()...))
		defer d.Release()
		g, err := names.Lookup[greeting.Greeter](t.Context(), d, "greeter")
		if err != nil {
			return err
		}
		defer g.Release()
		answer, free := g.Greet(t.Context(), nil)
		defer free()
		_, err = answer.Struct()
		return err
	}
	if err := ask(); err == nil || exc.TypeOf(err) != exc.Disconnected && !strings.Contains(err.Error(), "not admitted") {
		t.Errorf("a call of a vat that is not allowed = %v, want a refusal", err)
	}
	if n.member.Admission().Refused() == 0 || !strings.Contains(log.String(), string(key.ID())) {
		t.Errorf("Refused() = %d, want more than 0, and a log with %s:\n%s", n.member.Admission().Refused(), key.ID(), log)
	}
	writeFile(t, list, string(key.ID())+" # client\n")
	if err := n.Reload(); err != nil {
		t.Fatal(err)
	}
	if err := ask(); err != nil {
		t.Errorf("a call of a vat that is allowed = %v", err)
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

// wantState waits until n sees the name in the state want.
func (n *Node) wantState(t *testing.T, name string, want names.State) {
	t.Helper()
	d := n.registry.Local()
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

// The gossip keys are replaced on one running node after the other, and the cluster stays together.
func TestGossipKeyRotates(t *testing.T) {
	const old, next = "MDEyMzQ1Njc4OWFiY2RlZg==\n", "ZmVkY2JhOTg3NjU0MzIxMA==\n"
	folder := t.TempDir()
	file := func(name string) string { return filepath.Join(folder, name) }
	nodes := map[string]*Node{}
	for _, name := range []string{"a", "b"} {
		writeFile(t, file(name), old)
		cfg := configure(t, name, func(c *Config) { c.GossipKey = file(name) })
		if a := nodes["a"]; a != nil {
			joining(a)(&cfg)
		}
		nodes[name], _ = start(t, cfg)
	}
	for _, keys := range []string{old + next, next + old, next} {
		for name, n := range nodes {
			writeFile(t, file(name), keys)
			if err := n.Reload(); err != nil {
				t.Fatal(err)
			}
		}
	}
	writeFile(t, file("c"), next)
	c, _ := start(t, configure(t, "c", joining(nodes["a"]), func(c *Config) { c.GossipKey = file("c") }))
	if err := nodes["b"].Member().WaitFor(t.Context(), nodes["a"].key.ID(), c.key.ID()); err != nil {
		t.Error(err)
	}
	writeFile(t, file("a"), "no key")
	if err := nodes["a"].Reload(); err == nil || !strings.Contains(err.Error(), "base64") {
		t.Errorf("Reload() with a malformed key = %v, want an error", err)
	}
}

// With Config.Open any vat may connect, unless it is expelled.
func TestOpen(t *testing.T) {
	n, _ := start(t, configure(t, "n", beOpen))
	call := func(v *vat.Vat) error {
		d := names.Directory(v.Bootstrap(t.Context(), n.key.ID(), n.network.Addrs()...))
		defer d.Release()
		return membership.Identify(t.Context(), d)
	}
	v := nodefixture.NewClient(t, newKey(t))
	if err := call(v); err != nil {
		t.Fatal(err)
	}
	if err := n.Member().Expel(v.ID(), "floods us"); err != nil {
		t.Fatal(err)
	}
	if err := call(nodefixture.NewClient(t, newKey(t))); err != nil {
		t.Errorf("a call of another vat = %v", err)
	}
	eventuallyRefused(t, func() error { return call(v) })
}

// eventuallyRefused calls until an expulsion has ended the session, and expects that no new one begins.
func eventuallyRefused(t *testing.T, call func() error) {
	t.Helper()
	for {
		err := call()
		if err != nil && strings.Contains(err.Error(), "expelled") && strings.Contains(err.Error(), "not admitted") {
			return
		}
		if t.Context().Err() != nil {
			t.Fatalf("the last call returned %v, want a refusal", err)
		}
	}
}

// Nodes on one machine need no port.
func TestUnixSocket(t *testing.T) {
	a, _ := start(t, configure(t, "a", func(c *Config) { c.Listen = "unix:" + filepath.Dir(fixture.DataDir(t)) + "/a.sock" }))
	b, _ := start(t, configure(t, "b", joining(a)))
	d := names.Directory(b.vat.Bootstrap(t.Context(), a.key.ID()))
	defer d.Release()
	if err := membership.Identify(t.Context(), d); err != nil {
		t.Error(err)
	}
}

func TestMetrics(t *testing.T) {
	n, _ := start(t, configure(t, "n", func(c *Config) { c.Metrics = "127.0.0.1:0" }))
	if err := n.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(greeter{"n"})); err != nil {
		t.Fatal(err)
	}
	promauto.With(n.Metrics()).NewCounter(prometheus.CounterOpts{Name: "shop_tickets_sold_total"}).Inc()
	res, err := http.Get(n.web.URLs()[0] + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	defer http.DefaultClient.CloseIdleConnections()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		`vatwork_names{kind="held"} 1`,
		`vatwork_cluster_members{state="alive"} 1`,
		`vatwork_table_entries{table="questions"} 0`,
		`vatwork_handoffs_total{outcome="accepted"} 0`,
		`vatwork_proxied_calls_total{reason="limit",role="proxy"} 0`,
		`vatwork_vats_refused_total 0`,
		`go_goroutines `,
		`shop_tickets_sold_total 1`,
	} {
		if !strings.Contains(string(text), "\n"+line) {
			t.Errorf("the metrics have no line %q:\n%s", line, text)
		}
	}
}

// TestSeveralClusters starts two clusters of one user. Their nodes don't meet, even if one is told to join the other.
func TestSeveralClusters(t *testing.T) {
	in := func(name string) func(*Config) { return func(c *Config) { c.Cluster = name } }
	shop, _ := start(t, configure(t, "a", in("shop")))
	other, _ := start(t, configure(t, "b", in("shop")))
	game, _ := start(t, configure(t, "a", in("game")))
	lost, _ := start(t, configure(t, "c", in("game"), joining(shop)))
	if err := shop.Member().WaitFor(t.Context(), other.Vat().ID()); err != nil {
		t.Error(err)
	}
	for _, n := range []*Node{game, lost} {
		if members := n.Member().Members(); len(members) != 1 {
			t.Errorf("%s sees %v, want itself alone", n.Name(), members)
		}
	}
}

// TestNeighboursFindEachOther starts three nodes at the same time, without telling them about each
// other.
func TestNeighboursFindEachOther(t *testing.T) {
	cfgs := []Config{configure(t, "a"), configure(t, "b"), configure(t, "c")}
	started := make(chan *Node)
	for _, cfg := range cfgs {
		go func() {
			n, err := Start(t.Context(), cfg)
			if err != nil {
				t.Error(err)
			}
			started <- n
		}()
	}
	var all []*Node
	for range cfgs {
		if n := <-started; n != nil {
			all = append(all, n)
			defer n.Close()
		}
	}
	for _, n := range all {
		for _, other := range all {
			if err := n.Member().WaitFor(t.Context(), other.Vat().ID()); err != nil {
				t.Error(err)
			}
		}
	}
}

var newKey = nodefixture.NewKey
