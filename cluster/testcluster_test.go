package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/internal/testutil/townapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// patience is how long a test waits for an event before it fails.
const patience = 45 * time.Second

// quick is a pace that finds failures within seconds, also on a busy machine.
var quick = cluster.Timing{
	ProbeInterval:    200 * time.Millisecond,
	ProbeTimeout:     150 * time.Millisecond,
	SuspicionMult:    6,
	GossipInterval:   50 * time.Millisecond,
	PushPullInterval: 500 * time.Millisecond,
	StreamTimeout:    2 * time.Second,
	DeadTime:         2 * time.Second,
	MaxSlowdown:      2,
}

// nodeConfig has the settings of a testNode.
type nodeConfig struct {
	name  string
	key   *transport.Identity
	epoch uint64
	join  []string
	pace  cluster.Timing
	probe time.Duration // Limits.Probe
	log   *slog.Logger
}

// testNode is a node with a vat, a cluster member, a registry of names, and a worker.
type testNode struct {
	name      string
	run       uint64
	admission *cluster.Admission
	member    *cluster.Node
	registry  *names.Registry
	vat       *vat.Vat
	worker    *worker
	events    chan string // the events of the cluster, in order, for tests that read them
}

// open starts a node.
func open(ctx context.Context, p nodeConfig) (_ *testNode, err error) {
	n := &testNode{name: p.name, run: p.epoch, admission: cluster.NewAdmission(), events: make(chan string, 1000)}
	made := make(chan struct{})
	defer close(made)
	network, err := transport.ListenTLS("127.0.0.1:0", p.key, transport.Config{
		Name: p.name, Epoch: p.epoch, Admit: n.admission.Admit, Logger: p.log})
	if err != nil {
		return nil, err
	}
	addresses := network.Addrs()
	n.registry = names.New(names.Config{ID: p.key.ID(), Name: p.name, Member: n.nameOf, Logger: p.log})
	cfg := cluster.Config{
		ID: p.key.ID(), Name: p.name, Seq: p.epoch, Addresses: addresses, Join: p.join, Sign: p.key.Sign,
		Keys: [][]byte{[]byte("the key of these tests: 32 bytes")}, Admission: n.admission, Timing: p.pace, Logger: p.log,
		KeepTrying: true, // On a busy machine, the others may take longer than the StreamTimeout to answer.
		OnJoin:     func(id transport.VatID) { n.registry.Joined(id); n.events <- "join " + string(id) },
		OnLeave: func(id transport.VatID) {
			n.registry.Departed(id, "has left")
			n.events <- "leave " + string(id)
		},
		OnFailed: func(id transport.VatID, reason string) {
			n.registry.Departed(id, "has failed")
			if <-made; n.vat != nil {
				n.vat.Suspect(id, reason)
			}
			n.events <- "failed " + string(id)
		},
	}
	if n.member, err = cluster.Start(ctx, cfg); err != nil {
		return nil, errors.Join(err, network.Close())
	}
	n.vat, err = vat.New(vat.Config{Network: network, Directory: n.member, OfferFor: n.registry.OfferFor, Logger: p.log,
		Limits: vat.Limits{Probe: p.probe}})
	if err != nil {
		return nil, errors.Join(err, n.member.Close(), network.Close())
	}
	n.registry.Start(n.vat)
	return n, nil
}

// nameOf returns the name of a member, or "".
func (n *testNode) nameOf(id transport.VatID) string {
	if n.member == nil {
		return "" // the node is still starting
	}
	return n.member.NameOf(id)
}

// publish publishes a worker as "name/worker" and a desk as "name/desk".
func (n *testNode) publish(ctx context.Context) error {
	n.worker = &worker{node: n, entered: make(chan struct{}, 100), let: make(chan struct{})}
	w, err := vat.Spawn[townapi.Worker](n.vat, townapi.WorkerMethods, func() townapi.WorkerServer { return n.worker })
	if err != nil {
		return err
	}
	d, err := vat.Spawn[townapi.Desk](n.vat, townapi.DeskMethods, func() townapi.DeskServer { return &desk{n} })
	if err != nil {
		return err
	}
	own := n.registry.Local()
	defer own.Release()
	for name, x := range map[string]ref.Ref{"worker": w.Ref, "desk": d.Ref} {
		if err := names.Publish(ctx, own, n.name+"/"+name, vat.ToClient(n.vat, x)); err != nil {
			return err
		}
	}
	return nil
}

// close ends a node without Leave.
func (n *testNode) close() error {
	n.registry.Close()
	return errors.Join(kernel.Of(n.vat).Abort(), n.member.Close())
}

// directory returns the directory of names of the member called by. The caller must release it.
func (n *testNode) directory(ctx context.Context, by string) (names.Directory, error) {
	if by == n.name {
		return n.registry.Local(), nil
	}
	id, ok := n.member.Lookup(by)
	if !ok {
		return names.Directory{}, fmt.Errorf("%s knows no live member %s", n.name, by)
	}
	return names.Directory(n.vat.Bootstrap(ctx, id)), nil
}

// with looks name up at the member called by, and calls f with the reference. Its host may not
// have a session with this node yet.
func (n *testNode) with(ctx context.Context, by, name string, f func(ref.Ref) (townapi.Receipt, error)) (townapi.Receipt, error) {
	d, err := n.directory(ctx, by)
	if err != nil {
		return townapi.Receipt{}, err
	}
	defer d.Release()
	directory := vat.FromClient[directoryapi.Directory](n.vat, capnp.Client(d.AddRef()))
	defer directory.Release()
	x, host, wait := directory.Lookup(ctx, name, false, 0)
	host.Release()
	defer x.Release()
	got, err := f(x)
	if err != nil {
		// The error of the look-up itself says more.
		if _, why := wait(); why != nil {
			err = why
		}
		return townapi.Receipt{}, exc.Annotate("", fmt.Sprintf("%s asked %s for %s", n.name, by, name), err)
	}
	return got, nil
}

// errand looks up name at the member called by, and calls the worker that it finds.
func (n *testNode) errand(ctx context.Context, by, name string, token uint64) (townapi.Receipt, error) {
	return n.with(ctx, by, name, func(found ref.Ref) (townapi.Receipt, error) {
		return townapi.Worker{Ref: found}.Work(ctx, token)
	})
}

// send makes another node run an errand.
func (n *testNode) send(ctx context.Context, who, by, name string, token uint64) (townapi.Receipt, error) {
	return n.with(ctx, who, who+"/desk", func(found ref.Ref) (townapi.Receipt, error) {
		return townapi.Desk{Ref: found}.Errand(ctx, by, name, token)
	})
}

// list returns the names of live capabilities and their holders, as the member called by knows them.
func (n *testNode) list(ctx context.Context, by string) (map[string]int, error) {
	d, err := n.directory(ctx, by)
	if err != nil {
		return nil, err
	}
	defer d.Release()
	all, err := names.List(ctx, d)
	if err != nil {
		return nil, err
	}
	live := map[string]int{}
	for _, r := range all {
		if r.State == names.Live {
			live[r.Name]++
		}
	}
	return live, nil
}

// worker does work, and counts it.
type worker struct {
	node    *testNode
	entered chan struct{} // gets an element for each call of Hold
	let     chan struct{} // Hold returns when it can receive from this channel

	mu   sync.Mutex
	done uint64
}

func (w *worker) Work(_ context.Context, token uint64) (townapi.Receipt, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.done++
	return townapi.Receipt{Host: w.node.name, Run: w.node.run, Serial: w.done, Token: token}, nil
}

func (w *worker) Hold(ctx context.Context, token uint64) (townapi.Receipt, error) {
	vat.Go(ctx)
	w.entered <- struct{}{}
	select {
	case <-w.let:
		return w.Work(ctx, token)
	case <-ctx.Done():
		return townapi.Receipt{}, ctx.Err()
	}
}

func (w *worker) Tally(context.Context) (run, done uint64, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.node.run, w.done, nil
}

// desk makes calls for other nodes.
type desk struct{ node *testNode }

func (d *desk) Errand(ctx context.Context, by, name string, token uint64) (townapi.Receipt, error) {
	vat.Go(ctx)
	return d.node.errand(ctx, by, name, token)
}

func (d *desk) Pass(ctx context.Context, w townapi.Worker, via []string, token uint64) (townapi.Receipt, error) {
	vat.Go(ctx)
	return d.node.pass(ctx, w, via, token)
}

// pass sends w from desk to desk.
func (n *testNode) pass(ctx context.Context, w townapi.Worker, via []string, token uint64) (townapi.Receipt, error) {
	if len(via) == 0 {
		return w.Work(ctx, token)
	}
	return n.with(ctx, via[0], via[0]+"/desk", func(found ref.Ref) (townapi.Receipt, error) {
		return townapi.Desk{Ref: found}.Pass(ctx, w, via[1:], token)
	})
}

// A testCluster is a cluster of nodes in this process, over TLS.
type testCluster struct {
	t     *testing.T
	pace  cluster.Timing
	world *sim.World    // nil on loopback
	probe time.Duration // Limits.Probe; 0 means the default

	mu    sync.Mutex
	keys  map[string]*transport.Identity
	nodes map[string]*testNode
}

func newTestCluster(t *testing.T, pace cluster.Timing, world *sim.World) *testCluster {
	return &testCluster{t: t, pace: pace, world: world, keys: map[string]*transport.Identity{}, nodes: map[string]*testNode{}}
}

// simulate runs f with an empty cluster in virtual time. Each node gets a host with its name.
func simulate(t *testing.T, f func(t *testing.T, tc *testCluster)) {
	t.Helper()
	sim.Run(t, 1, func(t *testing.T, world *sim.World) { f(t, newTestCluster(t, quick, world)) })
}

// freeze stalls the connection between two nodes, and no later one. If both have dialed at once, it first lets them
// choose one connection.
func (tc *testCluster) freeze(a, b string) {
	time.Sleep(time.Second)
	tc.world.Network.Freeze(a, b)
}

// start starts a node that joins the others, and publishes its objects. A second start uses the same key.
func (tc *testCluster) start(name string) *testNode {
	tc.t.Helper()
	n, err := tc.launch(name)
	if err != nil {
		tc.t.Fatalf("starting %s: %v", name, err)
	}
	if err := n.publish(tc.t.Context()); err != nil {
		tc.t.Fatalf("publishing at %s: %v", name, err)
	}
	return n
}

func (tc *testCluster) launch(name string) (*testNode, error) {
	key, join, err := tc.keyAndSeed(name)
	if err != nil {
		return nil, err
	}
	p := nodeConfig{name: name, key: key, epoch: uint64(time.Now().UnixNano()), join: join, pace: tc.pace, probe: tc.probe, log: slog.New(slog.DiscardHandler)}
	if tc.world != nil {
		_, _, p.log = tc.world.Boot(name)
	}
	n, err := open(tc.t.Context(), p)
	if err != nil {
		return nil, err
	}
	tc.mu.Lock()
	tc.nodes[name] = n
	tc.mu.Unlock()
	tc.t.Cleanup(func() {
		if tc.world != nil {
			tc.world.Network.Heal()
		}
		if err := n.close(); err != nil {
			tc.t.Errorf("closing %s: %v", name, err)
		}
	})
	return n, nil
}

func (tc *testCluster) keyAndSeed(name string) (key *transport.Identity, join []string, err error) {
	tc.mu.Lock()
	defer tc.mu.Unlock()
	if key = tc.keys[name]; key == nil {
		if key, err = transport.NewIdentity(); err != nil {
			return nil, nil, err
		}
		tc.keys[name] = key
	}
	for _, other := range tc.nodes {
		if other.name != name {
			return key, []string{other.member.GossipAddr()}, nil
		}
	}
	return key, nil, nil
}

// eventually calls f until it succeeds.
func eventually(t *testing.T, what string, f func(ctx context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		err := f(ctx)
		if err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("never came about: %s: %v", what, err)
		}
	}
}

// knows waits until the nodes called names are alive for n.
func (n *testNode) knows(t *testing.T, others ...string) {
	t.Helper()
	eventually(t, n.name+" knows all", func(context.Context) error {
		for _, name := range others {
			if _, ok := n.member.Lookup(name); !ok {
				return fmt.Errorf("%s is missing", name)
			}
		}
		return nil
	})
}

// misses waits until none of the nodes called names is alive for n.
func (n *testNode) misses(t *testing.T, others ...string) {
	t.Helper()
	eventually(t, n.name+" misses some", func(context.Context) error {
		for _, name := range others {
			if _, ok := n.member.Lookup(name); ok {
				return fmt.Errorf("%s is still there", name)
			}
		}
		return nil
	})
}
