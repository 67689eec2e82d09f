//go:build linux

package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/vatwork/vatwork/saved"
)

// TestHostsLeaveKeys disconnects nodes from all others, but not from the database. The rest takes their objects over, and callers reach all of them
// before the nodes are back.
func TestHostsLeaveKeys(t *testing.T) {
	for _, count := range []int{1, keyServers - 1} {
		t.Run(fmt.Sprint(count), func(t *testing.T) { leaveKeys(t, count) })
	}
}

func leaveKeys(t *testing.T, count int) {
	c := newCampaign(t, 0)
	c.needNetwork()
	lonely := c.servers[:count]
	have := func() (slots int) {
		for _, s := range lonely {
			slots += c.slotsOf(s)
		}
		return slots
	}
	plug := func(isConnected bool) {
		for _, s := range lonely {
			c.must(c.network.plug(s.host, isConnected))
		}
	}
	c.await("all nodes have slots", func() bool { return c.slotsOf(c.servers[0]) == saved.Slots/keyServers })
	plug(false)
	began := time.Now()
	c.await("the other nodes have all slots", func() bool { return have() == 0 })
	t.Logf("the other nodes had all slots after %v", time.Since(began).Round(time.Millisecond))
	for i := range ledgers {
		for _, n := range c.callers {
			_, err := n.ask(order{Read: ledgerKey(i)})
			c.must(err)
		}
	}
	t.Logf("all objects have answered after %v", time.Since(began).Round(time.Millisecond))
	if have() > 0 {
		t.Error("the nodes have slots again, before they reach the others")
	}
	plug(true)
	c.await("the nodes have slots again", func() bool { return have() > 0 })
}

// TestHostsKeepKeysWithoutUDP has a firewall drop the UDP packets of a node, which others still reach over TCP. It keeps its objects.
func TestHostsKeepKeysWithoutUDP(t *testing.T) {
	c := newCampaign(t, 0)
	c.needNetwork()
	s := c.servers[0]
	const share = saved.Slots / keyServers
	c.await("all nodes have slots", func() bool { return c.slotsOf(s) == share })
	c.must(c.network.dropUDP(s.host))
	for began := time.Now(); time.Since(began) < 15*time.Second; time.Sleep(time.Second) { // A node that is cut off leaves them after six.
		if n := c.slotsOf(s); n != share {
			t.Fatalf("after %v the node has %d slots, want %d", time.Since(began).Round(time.Second), n, share)
		}
	}
}

func (c *campaign) needNetwork() {
	if c.network == nil {
		c.Skip("skipped: there are no network namespaces")
	}
}

// await waits until is returns true.
func (c *campaign) await(what string, is func() bool) {
	c.Helper()
	for began := time.Now(); !is(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			c.Fatalf("not within a minute: %s\n%s", what, c.owners())
		}
	}
}

// slotsOf returns how many slots a node has.
func (c *campaign) slotsOf(s *keyServer) (n int) {
	pool := c.openPool()
	defer pool.Close()
	c.must(pool.QueryRow(`SELECT count(*) FROM vatwork_stores WHERE starts_with(holder, $1)`, string(s.id)+"/").Scan(&n))
	return n
}
