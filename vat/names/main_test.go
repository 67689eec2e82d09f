package names

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"go.uber.org/goleak"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/sim"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.NewTextHandler(io.Discard, nil)))
	goleak.VerifyTestMain(m)
}

// patience bounds waits for events. Only a test that hangs reaches it.
const patience = 30 * time.Second

func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	deadline := time.After(patience)
	for !cond() {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("timeout after %v: %s", patience, what)
		}
	}
}

// A testCluster is a cluster over the in-memory network. The test says which nodes see each other as members.
type testCluster struct {
	t      *testing.T
	memory *transport.Memory
	world  *sim.World // if not nil, its network replaces memory
	nodes  map[string]*testNode
}

// A testNode is a vat of the cluster. It has no registry if it is not a member.
type testNode struct {
	name     string
	vat      *vat.Vat
	registry *Registry
}

// newTestCluster starts nodes that all see each other.
func newTestCluster(t *testing.T, names ...string) *testCluster {
	tc := &testCluster{t: t, memory: transport.NewMemory(), nodes: map[string]*testNode{}}
	tc.startAll(names)
	return tc
}

func (tc *testCluster) startAll(names []string) {
	for _, name := range names {
		tc.start(name)
	}
	for i, a := range names {
		for _, b := range names[:i] {
			tc.meet(a, b)
		}
	}
}

func id(name string) transport.VatID { return transport.VatID("plain:" + name) }

// start starts a node that no other node sees yet.
func (tc *testCluster) start(name string) *testNode {
	tc.t.Helper()
	r := New(Config{ID: id(name), Name: name, Member: func(v transport.VatID) string {
		return strings.TrimPrefix(string(v), "plain:")
	}})
	n := tc.startVat(name, vat.Config{OfferFor: r.OfferFor})
	n.registry = r
	r.Start(n.vat)
	return n
}

// guest starts a vat that is not a member.
func (tc *testCluster) guest(name string) *testNode { return tc.startVat(name, vat.Config{}) }

func (tc *testCluster) startVat(name string, cfg vat.Config) *testNode {
	tc.t.Helper()
	var err error
	if tc.world != nil {
		cfg.Directory = tc.world
		cfg.Network, _, err = tc.world.ListenPlain(name)
	} else {
		cfg.Directory = tc.memory
		cfg.Network, err = tc.memory.Vat(name, transport.Config{Name: name})
	}
	if err != nil {
		tc.t.Fatal(err)
	}
	v, err := vat.New(cfg)
	if err != nil {
		tc.t.Fatal(err)
	}
	n := &testNode{name: name, vat: v}
	tc.nodes[name] = n
	tc.t.Cleanup(n.close)
	return n
}

// close ends a node. Closing it again has no effect.
func (n *testNode) close() {
	if n.registry != nil {
		n.registry.Close()
	}
	_ = kernel.Of(n.vat).Abort()
}

// close ends all nodes of a test in fake time, and waits until protoactor has counted its dead letters.
func (tc *testCluster) close() {
	for _, n := range tc.nodes {
		n.close()
	}
	time.Sleep(time.Minute)
}

func (tc *testCluster) meet(a, b string) {
	tc.nodes[a].registry.Joined(id(b))
	tc.nodes[b].registry.Joined(id(a))
}

// part makes two nodes lose each other, as in a partition.
func (tc *testCluster) part(a, b string) {
	for _, x := range [][2]string{{a, b}, {b, a}} {
		n := tc.nodes[x[0]]
		n.registry.Departed(id(x[1]), "has failed")
		n.vat.EndSession(id(x[1]), "cut off")
	}
}

// at returns the directory of host as guest gets it.
func (tc *testCluster) at(guest, host string) Directory {
	d := Directory(tc.nodes[guest].vat.Bootstrap(tc.t.Context(), id(host)))
	tc.t.Cleanup(d.Release)
	return d
}

// own returns the directory of a node for its local programs.
func (tc *testCluster) own(name string) Directory {
	d := tc.nodes[name].registry.Local()
	tc.t.Cleanup(d.Release)
	return d
}

// greeter names its host in each greeting.
type greeter struct{ host string }

func (g greeter) Greet(_ context.Context, call greeting.Greeter_greet) error {
	name, err := call.Args().Name()
	if err != nil {
		return err
	}
	res, err := call.AllocResults()
	if err != nil {
		return err
	}
	return res.SetGreeting("hello " + name + ", from " + g.host)
}

// object spawns a greeter in the vat.
func (n *testNode) object(t *testing.T) capnp.Client {
	t.Helper()
	c, err := vat.Spawn[greeting.Greeter](n.vat, greeting.Greeter_Methods, func() greeting.Greeter_Server { return greeter{n.name} })
	if err != nil {
		t.Fatal(err)
	}
	return capnp.Client(c)
}

// kept returns a new greeter as the registry keeps it. The caller must release it.
func (n *testNode) kept(t *testing.T) ref.Ref {
	c := n.object(t)
	defer c.Release()
	return kernel.Keep(n.vat, c)
}

// publish returns the publication of c, unlike Publish. It takes ownership of c.
func publish(ctx context.Context, d Directory, name string, c capnp.Client) (directoryapi.Publication, error) {
	defer c.Release()
	directory, release := d.borrow()
	defer release()
	object, releaseObject := kernel.Borrow(c)
	defer releaseObject()
	p := directory.Publish(ctx, name, object, directoryapi.RoleSole)
	if err := p.Resolve(ctx); err != nil {
		p.Release()
		return directoryapi.Publication{}, err
	}
	return p, nil
}

// publish publishes c as the node itself. It takes ownership of c.
func (n *testNode) publish(ctx context.Context, name string, c capnp.Client, opts ...PublishOption) error {
	x := vat.FromClient[ref.Ref](n.vat, c)
	defer x.Release()
	return n.registry.Publish(ctx, name, x, opts...)
}

func (tc *testCluster) publish(d Directory, name string, c capnp.Client) directoryapi.Publication {
	tc.t.Helper()
	p, err := publish(tc.t.Context(), d, name, c)
	if err != nil {
		tc.t.Fatalf("publish(%q): %v", name, err)
	}
	tc.t.Cleanup(p.Release)
	return p
}

// greet looks a name up, and calls the greeter before the look-up has returned.
func greet(ctx context.Context, d Directory, name string) (string, error) {
	directory, release := d.borrow()
	defer release()
	object, host, wait := directory.Lookup(ctx, name, false, 0)
	defer func() { _, _ = wait() }()
	defer host.Release()
	defer object.Release()
	c := vat.ToClient(nil, object)
	defer c.Release()
	answer, free := greeting.Greeter(c).Greet(ctx, func(p greeting.Greeter_greet_Params) error { return p.SetName("you") })
	defer free()
	res, err := answer.Struct()
	if err != nil {
		return "", err
	}
	return res.Greeting()
}

func (tc *testCluster) wantGreeting(d Directory, name, host string) {
	tc.t.Helper()
	got, err := greet(tc.t.Context(), d, name)
	if want := "hello you, from " + host; err != nil || got != want {
		tc.t.Errorf("greet(%q) = %q, %v; want %q", name, got, err, want)
	}
}

// wantError checks the type of err, and that its text contains says.
func wantError(t *testing.T, err error, of exc.Type, says string) {
	t.Helper()
	if err == nil || exc.TypeOf(err) != of || !strings.Contains(err.Error(), says) {
		t.Errorf("error = %v; want type %v and text %q", err, of, says)
	}
}

// known returns the record of a name at a node. It asks no other node.
func (tc *testCluster) known(at, name string) Record {
	r := tc.nodes[at].registry
	r.mu.Lock()
	defer r.mu.Unlock()
	found, _ := r.table.find(name)
	return found
}

// say returns the greeting of c, or the text of the error.
func say(t *testing.T, c capnp.Client) string {
	t.Helper()
	answer, release := greeting.Greeter(c).Greet(t.Context(), func(p greeting.Greeter_greet_Params) error { return p.SetName("you") })
	defer release()
	res, err := answer.Struct()
	if err != nil {
		return err.Error()
	}
	text, err := res.Greeting()
	if err != nil {
		return err.Error()
	}
	return text
}
