package node

import (
	"strings"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
)

// TestGossipBeyondListen starts a node that announces a gossip address on a network, and a loopback address for calls. It
// warns, but starts, and listens where it was told to.
func TestGossipBeyondListen(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		log, listen := new(logBuffer), ""
		node := sim.Start("a", log.use, func(c *vatwork.Config) { listen, c.AdvertiseGossip = c.Listen, "192.0.2.1:7946" })
		if got := node.Vat().Addrs(); len(got) != 1 || got[0] != "tcp!"+listen {
			t.Errorf("the node announces %q, want %s", got, listen)
		}
		if !strings.Contains(log.String(), `level=WARN msg="other machines can't call this node`) {
			t.Errorf("the log has no warning:\n%s", log)
		}
	})
}
