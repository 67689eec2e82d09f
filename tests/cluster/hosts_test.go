//go:build linux

package cluster

import (
	cryptorand "crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// TestHosts runs a cluster through its life: it starts, is idle, loses nodes, is partitioned, and is restarted.
// The test fails if a call got no answer or ran twice, if a rolling restart lost a call, or if the cluster does
// not recover. The time to recover is only reported.
func TestHosts(t *testing.T) {
	longtests.Only(t)
	if *hosts < 4 || *hosts%2 != 0 {
		t.Fatalf("-hosts %d: want an even number, at least 4", *hosts)
	}
	if os.Geteuid() != 0 {
		runAsRoot(t)
		return
	}
	w, missing := findNetwork(t, *hosts)
	if missing != nil {
		t.Skip("skipped: ", missing)
	}
	c := newTown(t, w, *hosts)
	r := newSummary(t)
	c.begin(r)
	c.idle(r)
	c.fail(r)
	c.split(r)
	c.restart(r)
	c.check(r)
	r.print()
}

// A town is the cluster, with its network.
type town struct {
	*testing.T
	network *network
	nodes   []*process
}

// findNetwork returns a network for n hosts, or what is missing for it.
func findNetwork(t *testing.T, n int) (w *network, missing error) {
	if _, err := exec.LookPath("ip"); err != nil {
		return nil, errors.New("the command ip is missing (Debian: iproute2)")
	}
	w, err := newNetwork(n)
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.EACCES) {
		return nil, fmt.Errorf("network namespaces are not allowed here, and root may make them: %w", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := w.close(); err != nil {
			t.Error(err)
		}
	})
	return w, nil
}

// newTown prepares n nodes in a network.
func newTown(t *testing.T, w *network, n int) *town {
	folder := *keep
	if folder == "" {
		folder = t.TempDir()
	}
	key := filepath.Join(folder, "gossip.key")
	random := make([]byte, 32)
	_, _ = cryptorand.Read(random) // never fails
	if err := os.MkdirAll(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(key, []byte(base64.StdEncoding.EncodeToString(random)), 0o600); err != nil {
		t.Fatal(err)
	}
	c := &town{T: t, network: w}
	for i := range n {
		s := setup{
			Name:      fmt.Sprintf("host%d", i+1),
			Folder:    filepath.Join(folder, fmt.Sprintf("host%d", i+1)),
			Address:   w.address(i),
			GossipKey: key,
			Join:      []string{w.address(0) + ":7946", w.address(n/2) + ":7946"},
		}
		if err := os.Mkdir(s.Folder, 0o700); err != nil {
			t.Fatal(err)
		}
		c.nodes = append(c.nodes, &process{setup: s, host: w.host(i)})
	}
	t.Cleanup(func() {
		for _, n := range c.nodes {
			n.kill()
		}
	})
	return c
}

// each runs f for all nodes at the same time. The test ends if one call fails.
func (c *town) each(nodes []*process, f func(i int, n *process) error) {
	c.Helper()
	c.some(len(nodes), nodes, f)
}

// some runs f for all nodes, for at most n of them at the same time.
func (c *town) some(n int, nodes []*process, f func(i int, n *process) error) {
	c.Helper()
	errs := make([]error, len(nodes))
	running := make(chan struct{}, n)
	var all sync.WaitGroup
	for i, n := range nodes {
		running <- struct{}{}
		all.Go(func() {
			errs[i] = f(i, n)
			<-running
		})
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		c.Fatal(err)
	}
}

// few is how many nodes may keep a core busy at the same time. With more, nodes would miss each other's probes.
// That does not happen in a cluster whose hosts have their own cores.
const few = 4

// tell sends an order to nodes, and returns the time until the last one has answered.
func (c *town) tell(nodes []*process, o order) time.Duration {
	c.Helper()
	began := time.Now()
	c.each(nodes, func(_ int, n *process) error { _, err := n.ask(o); return err })
	return time.Since(began)
}

// tellFew is like tell, but only a few nodes are busy at the same time.
func (c *town) tellFew(nodes []*process, o order) time.Duration {
	c.Helper()
	began := time.Now()
	c.some(few, nodes, func(_ int, n *process) error { _, err := n.ask(o); return err })
	return time.Since(began)
}

// publishers returns the nodes that publish a name. They have sessions with all others. In a large cluster,
// every tenth node is a publisher, in both halves.
func (c *town) publishers() (all []*process) {
	every := max(1, len(c.nodes)/10)
	for i := 0; i < len(c.nodes); i += every {
		all = append(all, c.nodes[i])
	}
	return all
}

func (c *town) names() (all []string) {
	for _, n := range c.publishers() {
		all = append(all, n.Name)
	}
	return all
}

// restarted starts a node again, and gives it the same work as before.
func (c *town) restarted(n *process, load order) error {
	if err := n.start(); err != nil {
		return err
	}
	if slices.Contains(c.publishers(), n) {
		if _, err := n.ask(order{Publish: true}); err != nil {
			return err
		}
	}
	_, err := n.ask(load)
	return err
}

// begin starts all nodes and lets them publish their names.
func (c *town) begin(r *summary) {
	began := time.Now()
	c.some(few, c.nodes, func(_ int, n *process) error { return n.start() })
	r.add("all nodes started", "%v", seconds(time.Since(began)))
	c.tell(c.nodes, order{Alive: len(c.nodes)})
	r.add("all know each other, from the first start", "%v", seconds(time.Since(began)))
	r.add("processor time of all nodes until then", "%v", seconds(c.cpu()))

	began = time.Now()
	c.tell(c.publishers()[:1], order{Publish: true})
	r.add("the first name published", "%v", seconds(time.Since(began)))
	c.tellFew(c.nodes, order{Reach: c.names()[:1]})
	r.add("its object reached from all nodes, from the start of publishing", "%v", seconds(time.Since(began)))

	publishers := c.publishers()
	r.add(fmt.Sprintf("names published at %d nodes", len(publishers)), "%v", seconds(c.tellFew(publishers, order{Publish: true})))
	r.add("all objects reached from all nodes", "%v", seconds(c.tellFew(c.nodes, order{Reach: c.names()})))
	r.add("processor time of all nodes until then", "%v", seconds(c.cpu()))
}

// usage returns the resource usage of each node.
func (c *town) usage() []usage {
	c.Helper()
	all := make([]usage, len(c.nodes))
	c.each(c.nodes, func(i int, n *process) error {
		r, err := n.ask(order{Usage: true})
		all[i] = r.Usage
		return err
	})
	return all
}

// cpu returns the processor time that all nodes have used.
func (c *town) cpu() (sum time.Duration) {
	for _, u := range c.usage() {
		sum += u.CPU
	}
	return sum
}

// idle measures idle nodes.
func (c *town) idle(r *summary) {
	before := c.usage()
	began := time.Now()
	time.Sleep(*phase)
	after := c.usage()
	took := time.Since(began).Seconds()
	var resident, heap, cpu, bytes, packets, sessions spread
	for i, u := range after {
		resident.add(u.ResidentMB)
		heap.add(u.HeapMB)
		sessions.add(float64(u.Sessions))
		cpu.add((u.CPU - before[i].CPU).Seconds() / took * 100)
		bytes.add(float64(u.Bytes-before[i].Bytes) / took / 1000)
		packets.add(float64(u.Packets-before[i].Packets) / took)
	}
	r.add("idle node: resident memory", "%v MiB", resident)
	r.add("idle node: heap in use", "%v MiB", heap)
	r.add("idle node: sessions with other nodes", "%v", sessions)
	r.add("idle node: traffic, both directions", "%v kB/s", bytes)
	r.add("idle node: packets, both directions", "%v /s", packets)
	r.add("idle node: processor time", "%v %% of a core", cpu)
}

// fail kills nodes and disconnects hosts while all nodes hand capabilities to each other.
func (c *town) fail(r *summary) {
	load := order{Work: &work{Phase: "fail", Callers: 2, Pause: c.pause(), Names: c.names()}}
	for _, n := range c.nodes {
		load.Work.Via = append(load.Work.Via, n.id)
	}
	c.tell(c.nodes, load)
	var killed, cut atomic.Int64
	end := time.Now().Add(*phase)
	atOnce := max(1, len(c.nodes)/10) // the number of hosts that are down at a time
	c.each(c.nodes[:atOnce], func(first int, _ *process) error {
		for time.Now().Before(end) {
			i := first + atOnce*rand.IntN(len(c.nodes)/atOnce)
			isCut := rand.IntN(2) == 0
			if isCut {
				cut.Add(1)
			} else {
				killed.Add(1)
			}
			if err := c.crash(i, isCut, load); err != nil {
				return err
			}
		}
		return nil
	})
	c.tell(c.nodes, order{Rest: true})
	r.add("nodes killed during handoffs", "%d", killed.Load())
	r.add("hosts switched off during handoffs", "%d", cut.Load())
	r.add("all know each other again", "%s", seconds(c.tell(c.nodes, order{Alive: len(c.nodes)})))
	var accepted, vine, broken uint64
	for _, u := range c.usage() {
		accepted, vine, broken = accepted+u.Accepted, vine+u.Vine, broken+u.Broken
	}
	r.add("handoffs: accepted by the host", "%d", accepted)
	r.add("handoffs: failed, calls went through the introducer", "%d", vine)
	r.add("handoffs: failed, the capability broke", "%d", broken)
}

// crash kills node i and starts it again after a while. If isCut is set, the host is disconnected first, so that
// other nodes get no packet that reveals the end of the process.
func (c *town) crash(i int, isCut bool, load order) error {
	n := c.nodes[i]
	if isCut {
		if err := c.network.plug(i, false); err != nil {
			return err
		}
	}
	n.kill()
	time.Sleep(rand.N(*phase / 4))
	if isCut {
		if err := c.network.plug(i, true); err != nil {
			return err
		}
	}
	if err := c.restarted(n, load); err != nil {
		return err
	}
	time.Sleep(rand.N(*phase / 4))
	return nil
}

// split partitions the cluster while nodes call each other, and heals it.
func (c *town) split(r *summary) {
	c.tell(c.nodes, order{Work: &work{Phase: "split", Callers: 2, Pause: c.pause(), Names: c.names()}})
	began := time.Now()
	c.must(c.network.split(true))
	c.tell(c.nodes, order{Alive: len(c.nodes) / 2})
	noticed := time.Since(began)
	r.add("partition: both halves know it", "%v", seconds(noticed))
	time.Sleep(*phase - noticed)
	r.add("partition: length", "%v", seconds(time.Since(began)))
	c.must(c.network.split(false))
	began = time.Now()
	c.tell(c.nodes, order{Alive: len(c.nodes)})
	r.add("healed: all know each other", "%v", seconds(time.Since(began)))
	c.tellFew(c.nodes, order{Reach: c.names()})
	r.add("healed: all objects reached from all nodes", "%v", seconds(time.Since(began)))
	c.tell(c.nodes, order{Rest: true})
}

// restart restarts all nodes, one after the other, while they call each other.
func (c *town) restart(r *summary) {
	load := order{Work: &work{Phase: "restart", Callers: 2, Pause: c.pause(), Names: c.names()}}
	c.tell(c.nodes, load)
	began := time.Now()
	for _, n := range c.nodes {
		c.must(n.stop())
		c.must(c.restarted(n, load))
	}
	r.add("rolling restart of all nodes", "%v", seconds(time.Since(began)))
	c.tell(c.nodes, order{Rest: true})
	c.tell(c.nodes, order{Alive: len(c.nodes)})
}

// pause returns the pause of each caller, for about 200 calls a second in total.
func (c *town) pause() time.Duration { return time.Duration(len(c.nodes)) * 10 * time.Millisecond }

// check stops all nodes and compares their journals.
func (c *town) check(r *summary) {
	c.some(few, c.nodes, func(_ int, n *process) error { return n.stop() })
	var folders []string
	for _, n := range c.nodes {
		folders = append(folders, n.Folder)
	}
	phases, err := readCalls(folders)
	c.must(err)
	for _, p := range []struct{ name, title string }{
		{"fail", "handoffs while nodes are killed"}, {"split", "partition"}, {"restart", "rolling restart"},
	} {
		calls := phases[p.name]
		if calls == nil || calls.answered == 0 {
			c.Errorf("%s: no call was answered", p.title)
			continue
		}
		if p.name == "restart" && calls.failed > 0 {
			calls.violated("%d calls failed", calls.failed)
		}
		for _, v := range calls.violations {
			c.Errorf("%s: %s", p.title, v)
		}
		r.phases = append(r.phases, phaseCalls{p.title, calls})
	}
}

func (c *town) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}
