package cluster_test

import (
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
)

// A node restarts on its old address, and joins through a member that has restarted too, and so has forgotten its
// incarnation number. A third member, whose memberlist ignores the low number, must not wait for the next full exchange.
func TestRestartThroughRestartedMember(t *testing.T) {
	longtests.Extra(t)
	for seed := range uint64(5) {
		sim.Run(t, seed, func(t *testing.T, w *sim.World) {
			start := func(name, address string, join ...string) *cluster.Node {
				_, _, log := w.Boot(name)
				n, err := cluster.Start(t.Context(), cluster.Config{
					ID: transport.VatID("plain:" + name), Name: name, Addresses: []string{address}, Bind: "127.0.0.1:7946", Join: join, Open: true, Logger: log,
				})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { n.Close() })
				return n
			}
			a := start("a", "tcp!a:1")
			b, c := start("b", "tcp!b:1", "a:7946"), start("c", "tcp!c:1", "a:7946")
			time.Sleep(time.Minute)
			for _, n := range []*cluster.Node{c, b} {
				if err := n.Leave(t.Context()); err != nil {
					t.Fatal(err)
				}
				n.Close()
			}
			time.Sleep(5 * time.Second)
			start("b", "tcp!b:1", "a:7946")
			time.Sleep(2 * time.Second)
			start("c", "tcp!c:2", "b:7946")
			time.Sleep(time.Second)
			if all := a.Members(); !slices.ContainsFunc(all, func(m cluster.Member) bool { return m.State == cluster.Alive && m.Addresses[0] == "tcp!c:2" }) {
				t.Errorf("seed %d: a second after c has restarted, a has %v", seed, all)
			}
		})
	}
}
