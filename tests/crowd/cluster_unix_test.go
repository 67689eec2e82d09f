//go:build unix

package crowd

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/pg"
)

var nodeNames = []string{"a", "b", "c"}

// A cluster has three nodes and their database.
type cluster struct {
	t         *testing.T
	began     time.Time
	logs      string // a directory
	isStarved bool
	sites     []string // the addresses for tabs
	configs   map[string]nodeConfig
	nodes     map[string]*process // those that are running
}

func startCluster(t *testing.T, isStarved bool) *cluster {
	database := pg.New(t)
	t.Cleanup(database.Remove)
	check(t, database.Create())
	dir, err := os.MkdirTemp("", "crowd") // t.TempDir can be too long for a socket.
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	c := &cluster{t: t, began: time.Now(), logs: dir, isStarved: isStarved, configs: map[string]nodeConfig{}, nodes: map[string]*process{}}
	if *keep != "" {
		c.logs = filepath.Join(*keep, t.Name())
		check(t, os.MkdirAll(c.logs, 0o700))
	}
	key := filepath.Join(dir, "gossip.key")
	check(t, os.WriteFile(key, base64.StdEncoding.AppendEncode(nil, []byte(rand.Text()[:24])), 0o600))

	n := len(nodeNames)
	addresses := freeAddresses(t, 3*n)
	listen, gossip := addresses[:n], addresses[n:2*n]
	c.sites = addresses[2*n:]
	for i, name := range nodeNames {
		c.configs[name] = nodeConfig{
			Name: name, Data: filepath.Join(dir, name), GossipKey: key, Database: database.Address(),
			Listen: listen[i], Gossip: gossip[i], Site: c.sites[i], Join: gossip,
		}
		c.start(name)
	}
	return c
}

// freeAddresses avoids ephemeral ports, which one of the crowd's connections could take while a node is down.
func freeAddresses(t *testing.T, n int) (all []string) {
	for port := 20000 + mathrand.N(10000); len(all) < n; port++ {
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err == nil {
			all = append(all, l.Addr().String())
			l.Close()
		} else if port > 32000 {
			t.Fatal(err)
		}
	}
	return all
}

func (c *cluster) start(name string) {
	c.nodes[name] = c.startProcess(name, inRole("node"))
	c.nodes[name].ask(request{Do: "start", Node: c.configs[name]})
}

// stop stops a node gracefully. Whether the grace period suffices depends on the machine, so that is only reported.
func (c *cluster) stop(name string) {
	if r := c.nodes[name].ask(request{Do: "stop"}); r.CutOff != "" {
		c.logf("the stop of %s was cut off: %.400s", name, r.CutOff)
	}
	check(c.t, c.nodes[name].Close())
	delete(c.nodes, name)
}

func (c *cluster) kill(name string) {
	c.nodes[name].Kill()
	delete(c.nodes, name)
}

// slowDown makes the running nodes take longer to open a room, so that the returning crowd fills its mailbox.
func (c *cluster) slowDown(d time.Duration) {
	for _, node := range c.nodes {
		node.ask(request{Do: "slow down", Millis: d.Milliseconds()})
	}
}

// ask sends a request to any running node.
func (c *cluster) ask(q request) reply {
	c.t.Helper()
	for _, node := range c.nodes {
		return node.ask(q)
	}
	panic("no node is running")
}

func (c *cluster) logf(format string, args ...any) {
	c.t.Helper()
	c.t.Logf("%6v  %s", time.Since(c.began).Round(time.Second), fmt.Sprintf(format, args...))
}
