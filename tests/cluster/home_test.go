//go:build linux

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// newPair prepares two nodes.
func newPair(t *testing.T) *town {
	longtests.Only(t)
	w, missing := findNetwork(t, 2)
	if missing != nil {
		t.Skip("skipped: ", missing)
	}
	return newTown(t, w, 2)
}

// wantRefused expects that a node does not serve ledgers from its own file.
func (c *town) wantRefused(n *process, want string) {
	c.Helper()
	if _, err := n.ask(order{Serve: ownFile}); err == nil || !strings.Contains(err.Error(), want) {
		c.Errorf("%s serves ledgers: %v, want %q", n.Name, err, want)
	}
}

// say adds a line to a ledger, and returns the name of the node that has it.
func (c *town) say(n *process, id string) string {
	c.Helper()
	r, err := n.ask(order{Say: id})
	c.must(err)
	at, _, _ := strings.Cut(r.Lines[0], "/")
	return at
}

// TestHostsKeepHome cuts a cluster in two halves. Only the half with the first node that has served the ledgers from its file can serve them.
func TestHostsKeepHome(t *testing.T) {
	c := newPair(t)
	c.each(c.nodes, func(_ int, n *process) error { return n.start() })
	one, two := c.nodes[0], c.nodes[1]
	c.tell(c.nodes, order{Alive: 2})
	_, err := one.ask(order{Serve: ownFile})
	c.must(err)
	c.say(two, "before")
	c.must(c.network.plug(1, false))
	c.wantRefused(two, "another node serves the kind")
	two.kill()
	c.must(two.start())
	c.wantRefused(two, "another node serves the kind")
	c.say(one, "meanwhile")
	c.must(c.network.plug(1, true))
	c.tell(c.nodes, order{Alive: 2})
	c.wantRefused(two, "another node serves the kind")
	if at := c.say(two, "after"); at != one.Name {
		t.Errorf("%s has the ledger, want %s", at, one.Name)
	}
}

// TestHostsFindHome cuts a cluster in two halves before anybody serves the ledgers. Then nobody can, until the halves meet again.
func TestHostsFindHome(t *testing.T) {
	c := newPair(t)
	c.each(c.nodes, func(_ int, n *process) error { return n.start() })
	c.tell(c.nodes, order{Alive: 2})
	c.must(c.network.plug(1, false))
	for _, n := range c.nodes {
		c.wantRefused(n, "a node that does not answer")
	}
	c.nodes[1].kill()
	c.must(c.nodes[1].start())
	c.wantRefused(c.nodes[1], "a node that does not answer")
	c.must(c.network.plug(1, true))
	c.tell(c.nodes, order{Alive: 2})
	_, err := c.nodes[1].ask(order{Serve: ownFile})
	c.must(err)
	c.wantRefused(c.nodes[0], "another node serves the kind")
}

// TestHostsTwoHomes starts two nodes that have never met, and both serve ledgers from their files. When they meet, both refuse calls.
func TestHostsTwoHomes(t *testing.T) {
	c := newPair(t)
	c.must(c.network.plug(1, false))
	for _, n := range c.nodes {
		// Serve fails on an empty file if the nodes in Join are unreachable. So create an object without Join, and then restart.
		join := n.Join
		n.Join = nil
		c.must(n.start())
		_, err := n.ask(order{Serve: ownFile})
		c.must(err)
		c.say(n, "first")
		c.must(n.stop())
		n.Join = join
		c.must(n.start())
		_, err = n.ask(order{Serve: ownFile})
		c.must(err)
		if at := c.say(n, fmt.Sprint("alone at ", n.Name)); at != n.Name {
			t.Errorf("%s has the ledger of %s", at, n.Name)
		}
	}
	c.must(c.network.plug(1, true))
	c.tell(c.nodes, order{Alive: 2})
	for _, n := range c.nodes {
		var err error
		for end := time.Now().Add(keyPatience); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			if _, err = n.ask(order{Say: "together"}); err != nil && strings.Contains(err.Error(), "has two stores") {
				break
			}
		}
		fixture.WantError(t, err, "has two stores")
	}
}
