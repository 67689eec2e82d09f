package cluster

import (
	"net/netip"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

func startWithSeeds(t *testing.T, name string, change func(*Config), seeds ...string) *testNode {
	t.Helper()
	cfg := configOf(name)
	cfg.Join, cfg.KeepTrying = seeds, true
	if change != nil {
		change(&cfg)
	}
	return start(t, cfg)
}

func wantAccepted(t *testing.T, want bool, nodes ...*testNode) {
	t.Helper()
	for _, n := range nodes {
		if err := n.Accepted(); (err == nil) != want {
			t.Errorf("%s: Accepted() = %v, want accepted: %v", n.name, err, want)
		}
	}
}

// A rollout adds two misconfigured nodes, which accept each other, to a cluster of two.
func TestMisconfiguredNodesAreNotAccepted(t *testing.T) {
	longtests.Extra(t)
	for name, mistake := range map[string]func(*Config){
		"key":     func(c *Config) { c.Keys = [][]byte{make([]byte, 24)} },
		"no key":  func(c *Config) { c.Keys, c.Open = nil, true },
		"cluster": func(c *Config) { c.Cluster = "other" },
	} {
		t.Run(name, func(t *testing.T) {
			sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
				var seeds []string
				add := func(name string, change func(*Config)) *testNode {
					n := startWithSeeds(t, name, change, seeds...)
					seeds = append(seeds, n.GossipAddr())
					return n
				}
				alice, bob := add("alice", nil), add("bob", nil)
				first, second := add("first", mistake), add("second", mistake)
				wantAccepted(t, false, first, second)
				carol := add("carol", nil)
				time.Sleep(10 * time.Second)
				wantAccepted(t, false, first, second)
				wantAccepted(t, true, alice, bob, carol)

				alice.close()
				bob.close()
				time.Sleep(10 * time.Second)
				wantAccepted(t, true, first, second, carol) // carol is outnumbered now, but established.
			})
		})
	}
}

// The first node's seed is a load balancer, which has no backend until that node is ready. Some retry before they give up.
func TestProxyWithoutBackendIsNoRefusal(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Second} {
		t.Run(delay.String(), func(t *testing.T) { testProxyWithoutBackend(t, delay) })
	}
}

func testProxyWithoutBackend(t *testing.T, delay time.Duration) {
	sim.Run(t, 1, func(t *testing.T, world *sim.World) {
		proxy := world.Network.Boot("proxy")
		seed := netip.AddrPortFrom(proxy.IP(), 7946).String()
		l, err := proxy.Listen("tcp", seed)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				time.AfterFunc(delay, func() { conn.Close() })
			}
		}()
		alice := startWithSeeds(t, "alice", nil, seed)
		time.Sleep(5 * time.Second)
		for i := 0; i < 50 && !t.Failed(); i++ {
			wantAccepted(t, true, alice)
			time.Sleep(100 * time.Millisecond)
		}
	})
}
