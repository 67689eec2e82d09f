package nodetest

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/clock"
)

// A Cluster holds one test's nodes. It is safe for concurrent use.
type Cluster struct {
	t      testing.TB
	folder string
	log    *output
	clock  *clock.Clock

	killed sync.Map // by *vatwork.Node

	mu    sync.Mutex // guards nodes
	nodes []*vatwork.Node
}

// New returns an empty cluster. Test cleanup stops it and removes its nodes' files.
func New(t testing.TB) *Cluster {
	t.Helper()
	folder, err := os.MkdirTemp("", "vw") // The path of t.TempDir can be too long for a socket.
	if err != nil {
		t.Fatal(err)
	}
	c := &Cluster{t: t, folder: folder, log: &output{to: t.Output()}, clock: clock.New()}
	t.Cleanup(func() {
		c.log.end()
		if err := os.RemoveAll(folder); err != nil {
			t.Error(err)
		}
	})
	key := make([]byte, 32)
	rand.Read(key) // never fails
	if err := os.WriteFile(c.key(), []byte(base64.StdEncoding.EncodeToString(key)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *Cluster) key() string { return filepath.Join(c.folder, "gossip.key") }

// Start starts a node that stops when the test ends. After Node.Close or Kill, a new node with the same name reuses the
// data directory, like a restarted program. set modifies the node's Config. The node logs to the test's output.
//
// If the node can't start, the test fails immediately, so call Start from the test's goroutine.
func (c *Cluster) Start(name string, set ...func(*vatwork.Config)) *vatwork.Node {
	c.t.Helper()
	cfg := vatwork.Config{
		Name: name, Data: filepath.Join(c.folder, name), GossipKey: c.key(), Join: c.addresses(),
		Logger: slog.New(slog.NewTextHandler(c.log, nil)).With("node", name),
	}
	for _, f := range set {
		f(&cfg)
	}
	n, err := vatwork.Start(context.Background(), cfg)
	if err != nil {
		c.t.Fatalf("node %s: %v", name, err)
	}
	c.t.Cleanup(c.clock.Give(n.Vat()))
	c.t.Cleanup(func() {
		err := n.Close()
		if _, isKilled := c.killed.Load(n); err != nil && !isKilled {
			c.t.Errorf("node %s: %v", name, err)
		}
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = append(c.nodes, n)
	return n
}

// Kill simulates a crash: calls are aborted, and the other nodes aren't notified. To restart the node, call Start with
// the same name.
func (c *Cluster) Kill(n *vatwork.Node) {
	c.t.Helper()
	if err := errors.Join(n.Member().Close(), n.Vat().Close()); err != nil {
		c.t.Errorf("node %s: %v", n.Name(), err)
	}
	c.killed.Store(n, true)
	_ = n.Close() // frees the data folder, and fails because it cannot say goodbye
}

// Advance moves the clock forward for durable objects on all nodes. At each time set by saved.WakeAt, it pauses and
// waits for the Wake method, so a daily report runs seven times in a week. Objects read the clock with saved.Now.
func (c *Cluster) Advance(d time.Duration) {
	c.t.Helper()
	if err := c.clock.Advance(c.t.Context(), d); err != nil {
		c.t.Fatal(err)
	}
}

// addresses returns the gossip addresses of the running nodes.
func (c *Cluster) addresses() (all []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		select {
		case <-n.Vat().Done():
		default:
			all = append(all, n.Member().GossipAddr())
		}
	}
	return all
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
