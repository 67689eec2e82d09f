package nodetest

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/sim/simnet"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A Cluster holds one test's nodes. It is safe for concurrent use.
type Cluster struct {
	t      testing.TB
	folder string
	clock  *clock.Clock
	log    *output     // nil in a simulation
	sim    *Simulation // nil with real sockets

	mu        sync.Mutex // guards processes
	processes []*process
}

// A process is one run of a node.
type process struct {
	name    string
	cluster string // Config.Cluster
	node    *vatwork.Node
	machine *machine.Machine
	sockets *simnet.Process // nil with real sockets
	data    string          // Config.Data as the test has set it: see Simulation.folders
	ctx     context.Context // ends when the node has stopped or crashed
	cancel  func()

	wasOutlived atomic.Bool // see noteIfOutlived
	hasNextRun  atomic.Bool // The node is restarting or has restarted. The new run is listed only once it has started.
}

// New returns an empty cluster that uses real time and real sockets. Test cleanup stops it and removes its nodes'
// files. For virtual time, use [Simulate].
func New(t testing.TB) *Cluster {
	t.Helper()
	if machine.Bubble() != "" {
		t.Log("nodetest.New opens real sockets, which stop the clock of testing/synctest: if this test hangs, use nodetest.Simulate")
	}
	c := &Cluster{t: t, folder: makeFolder(t), log: &output{to: t.Output()}, clock: clock.New()}
	t.Cleanup(c.log.end)
	t.Cleanup(c.runHeldHooks)
	return c
}

// makeFolder returns a directory for the files of a cluster, with its gossip key.
func makeFolder(t testing.TB) string {
	t.Helper()
	folder, err := os.MkdirTemp("", "vw") // The path of t.TempDir can be too long for a socket.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(folder); err != nil {
			t.Error(err)
		}
	})
	key := make([]byte, 32)
	rand.Read(key) // never fails
	if err := os.WriteFile(keyIn(folder), []byte(base64.StdEncoding.EncodeToString(key)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return folder
}

func keyIn(folder string) string { return filepath.Join(folder, "gossip.key") }

// Start starts a node that stops when the test ends. After Node.Close or Kill, a new node with the same name gets the
// same data, like a restarted program. set modifies the node's Config. The node logs to the test's output.
//
// If the node can't start, the test fails immediately, so call Start from the test's goroutine.
func (c *Cluster) Start(name string, set ...func(*vatwork.Config)) *vatwork.Node {
	c.t.Helper()
	if c.sim != nil {
		c.sim.define(name, nil, set)
	}
	p, err := c.start(name, set)
	if err != nil {
		c.t.Fatalf("node %s: %v", name, err)
	}
	c.t.Cleanup(func() { c.finish(p) })
	return p.node
}

// start starts a node. The caller must call finish at the end of the test.
func (c *Cluster) start(name string, set []func(*vatwork.Config)) (_ *process, err error) {
	p := &process{name: name}
	cfg := vatwork.Config{Name: name, Data: filepath.Join(c.folder, name), GossipKey: keyIn(c.folder)}
	if c.sim != nil {
		if err := c.sim.boot(p, &cfg); err != nil {
			return nil, err
		}
	} else {
		p.machine, cfg.Join = machine.New(nil), c.addresses()
		cfg.Logger = slog.New(slog.NewTextHandler(c.log, nil)).With("node", name)
	}
	seeds := cfg.Join
	for _, f := range set {
		f(&cfg)
	}
	if len(seeds) > 0 && len(cfg.Join) > 0 && &cfg.Join[0] == &seeds[0] { // Otherwise the test has set a list of its own.
		cfg.Join = c.withoutStrangers(cfg.Join, cfg.Cluster)
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	cfg.Logger, p.cluster, p.data = p.machine.Logger(cfg.Logger), cfg.Cluster, cfg.Data
	var w witness
	if c.sim != nil {
		w, cfg.Logger = c.sim.watch(name, p.machine, cfg.Logger)
		cfg.Data = c.sim.currentFolder(cfg.Data)
		if cfg.Open && cfg.Allow == c.sim.allowFile() {
			cfg.Allow = "" // They exclude each other.
		}
	}
	if p.node, err = vatwork.Start(context.Background(), cfg); err != nil {
		return nil, err
	}
	if c.sim != nil {
		w.observe(p.node.Vat())
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	kernel.Of(p.node.Vat()).Clock.Store(c.clock)
	go func() {
		<-p.node.Vat().Done()
		p.cancel()
		if c.sim == nil {
			return
		}
		if c.sim.noteIfOutlived(p); !p.machine.HasCrashed() {
			_ = p.node.Close() // as Node.Run does if an actor's failure has closed the vat
		}
	}()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.processes = append(c.processes, p)
	return p, nil
}

// finish stops a node at the end of the test.
func (c *Cluster) finish(p *process) {
	switch err := p.node.Close(); {
	case err == nil || p.machine.HasCrashed():
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.Is(err, vatwork.ErrClosed),
		exc.IsType(err, exc.Disconnected):
		// A test may leave calls and messages open.
		c.t.Logf("node %s: %v", p.name, err)
	default:
		c.t.Errorf("node %s: %v", p.name, err)
	}
}

func (c *Cluster) allProcesses() []*process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.processes)
}

func (c *Cluster) processOf(n *vatwork.Node) *process {
	for _, p := range c.allProcesses() {
		if p.node == n {
			return p
		}
	}
	panic("nodetest: the node was not started by this cluster")
}

// Kill simulates a crash: calls are aborted, the other nodes aren't notified, and neither Shutdown methods nor the
// functions of Node.BeforeStop run. To restart the node, call Start with the same name.
//
// Goroutines can't be killed, so the node's contexts are canceled, and its skipped hooks run after the test, in case they
// have goroutines to stop. In a simulation, nothing that the node does after Kill reaches the network, the database or
// its next run, which gets a copy of the data directory under a new path.
func (c *Cluster) Kill(n *vatwork.Node) {
	c.t.Helper()
	p := c.processOf(n)
	if c.sim != nil {
		c.sim.crash(p, false)
		return
	}
	p.machine.Crash()
	if err := p.dismantle(); err != nil {
		c.t.Errorf("node %s: %v", p.name, err)
	}
}

// dismantle frees the resources of a crashed node.
func (p *process) dismantle() error {
	err := errors.Join(p.node.Member().Close(), kernel.Of(p.node.Vat()).Abort())
	p.machine.Reclaim()
	_ = p.node.Close() // frees the data directory, and fails because it cannot say goodbye
	return err
}

// runHeldHooks runs the hooks that Kill has skipped.
func (c *Cluster) runHeldHooks() {
	for _, p := range c.allProcesses() {
		p.machine.RunHeld()
	}
}

// Advance moves the clock forward for durable objects on all nodes. At each saved.Reminder, it
// pauses and waits for the method, so a daily report runs seven times in a week. Objects read the clock with saved.Now.
// Advance also waits for messages from saved.Send, and for their retries that come due, so Advance(0) settles a workflow.
// It expires grants, but not saved references or narrowed ones, which follow time.Now.
//
// In a simulation, time.Sleep moves all clocks. Advance is faster for days and weeks, because it skips their gossip.
func (c *Cluster) Advance(d time.Duration) {
	c.t.Helper()
	if err := c.clock.Advance(c.t.Context(), d); err != nil {
		c.t.Fatal(err)
	}
}

// running returns the nodes that have not stopped.
func (c *Cluster) running() []*process {
	return slices.DeleteFunc(c.allProcesses(), func(p *process) bool { return !p.isRunning() })
}

func (p *process) isRunning() bool {
	select {
	case <-p.node.Vat().Done():
		return false
	default:
		return !p.machine.HasCrashed()
	}
}

// addresses returns the gossip addresses of the running nodes.
func (c *Cluster) addresses() (all []string) {
	for _, p := range c.running() {
		all = append(all, p.node.Member().GossipAddr())
	}
	return all
}

// address returns a node's entry for ClientConfig.Nodes.
func (p *process) address() string {
	return fmt.Sprintf("%s@%s", p.node.Vat().ID(), p.node.Vat().Addrs()[0])
}

// output is the log of a test. It drops what the gossip writes after the end of the test, because the gossip does not wait for all
// of its goroutines.
type output struct {
	mu sync.Mutex
	to io.Writer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.to.Write(p)
}

func (o *output) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.to = io.Discard
}
