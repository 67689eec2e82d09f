package names

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// TestChaos publishes and withdraws names at all nodes at once. Meanwhile, pairs of nodes lose each other and meet again,
// links fall silent, and nodes restart. In the end, each name has at most one holder or belongs to a group, all nodes
// agree, and no publication is lost.
//
// Unlike the campaign in tests/campaign, it has nodes compete for names, and chooses which pairs see each other. Gossip
// rarely produces such views.
func TestChaos(t *testing.T) {
	for seed := range longtests.Pick[uint64](2, 200) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { sim.Run(t, seed, chaos) })
	}
}

func chaos(t *testing.T, world *sim.World) {
	nodes := []string{"a", "b", "c", "d"}
	names := []string{"x", "y", "group", "both"}
	tc := &testCluster{t: t, world: world, nodes: map[string]*testNode{}}
	tc.startAll(nodes)
	var published ledger
	schedule, chance := sim.NewSchedule(world.Seed, 1), rand.New(rand.NewPCG(world.Seed, 0))
	startOperations := func() {
		for range chance.IntN(4) {
			at, name := pick(chance, nodes), pick(chance, names)
			registry := tc.nodes[at].registry
			if chance.IntN(4) == 0 {
				published.tasks.Go(func() { _, _ = registry.Withdraw(context.Background(), name, id(at)) })
				continue
			}
			what, role := tc.nodes[at].kept(t), Sole
			if name == "group" || name == "both" && chance.IntN(2) == 0 {
				role = Role(1 + chance.IntN(2))
			}
			published.tasks.Go(func() {
				if p, err := registry.publish(context.Background(), name, what, id(at), role); err == nil {
					published.add(p)
				}
			})
		}
	}
	// Each fault hits two nodes while operations are in flight.
	fault := func(do func(a, b string)) sim.Fault {
		return schedule.Step(func() {
			startOperations()
			time.Sleep(time.Duration(chance.IntN(3)) * 500 * time.Microsecond)
			order := chance.Perm(len(nodes))
			do(nodes[order[0]], nodes[order[1]])
			startOperations()
		})
	}
	apart := map[[2]string]bool{}
	partOrMeet := fault(func(a, b string) {
		pair := [2]string{min(a, b), max(a, b)}
		if apart[pair] = !apart[pair]; apart[pair] {
			world.Notef("%s and %s part", a, b)
			tc.part(a, b)
		} else {
			world.Notef("%s and %s meet", a, b)
			tc.meet(a, b)
		}
	})
	schedule.Run(t.Context(), 6*Patience, partOrMeet, partOrMeet,
		fault(func(a, b string) {
			d := time.Duration(chance.Int64N(int64(2 * Patience)))
			world.Notef("drop packets from %s to %s for %v", a, b, d)
			time.AfterFunc(d, world.Network.Block(a, b))
		}),
		fault(func(a, _ string) {
			world.Notef("restart %s", a)
			tc.restart(a, nodes, apart)
		}),
	)
	for pair, cut := range apart {
		if cut {
			tc.meet(pair[0], pair[1])
		}
	}
	published.tasks.Wait()
	time.Sleep(time.Minute)
	synctest.Wait()
	tc.agree(nodes, names)
	published.check(t)
	tc.close()
}

// restart restarts a node. It sees the same members as before.
func (tc *testCluster) restart(at string, nodes []string, apart map[[2]string]bool) {
	tc.nodes[at].close()
	var near []string
	for _, other := range nodes {
		if other != at && !apart[[2]string{min(at, other), max(at, other)}] {
			near = append(near, other)
			tc.nodes[other].registry.Departed(id(at), "has failed")
		}
	}
	time.Sleep(time.Millisecond) // The epoch is the time, and has to grow.
	tc.start(at)
	for _, other := range near {
		tc.meet(at, other)
	}
}

func pick(chance *rand.Rand, from []string) string { return from[chance.IntN(len(from))] }

// A ledger has all publications of a run.
type ledger struct {
	tasks sync.WaitGroup
	mu    sync.Mutex
	all   map[*publication]bool
}

func (l *ledger) add(p *publication) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = map[*publication]bool{}
	}
	l.all[p] = true
}

// check checks that each publication holds its name, or has ended for a reason.
func (l *ledger) check(t *testing.T) {
	for p := range l.all {
		r := p.registry
		r.mu.Lock()
		held := r.table.own[p.own.Name] == p.own
		r.mu.Unlock()
		select {
		case <-p.ended:
			if held || p.why == "" {
				t.Errorf("publication %q at %s has ended for the reason %q, held: %v", p.own.Name, r.cfg.Name, p.why, held)
			}
		default:
			if !held {
				t.Errorf("publication %q at %s is not held and has not ended", p.own.Name, r.cfg.Name)
			}
		}
	}
}

// agree checks that all nodes have the same record of each name, and that at most one node holds the name, unless it
// belongs to a group.
func (tc *testCluster) agree(nodes, names []string) {
	tc.t.Helper()
	for _, name := range names {
		var holders []string
		isGroup := true
		for _, at := range nodes {
			if o := tc.nodes[at].registry.table.own[name]; o != nil {
				holders = append(holders, at)
				isGroup = isGroup && o.isShared()
			}
		}
		if len(holders) > 1 && !isGroup {
			tc.t.Errorf("holders of %q = %v, want one at most", name, holders)
		}
		if len(holders) > 0 && isGroup {
			tc.agreeOnGroup(nodes, name, holders)
			continue
		}
		first := tc.nodes[nodes[0]].registry.Describe(tc.t.Context(), name)
		for _, at := range nodes[1:] {
			if r := tc.nodes[at].registry.Describe(tc.t.Context(), name); r != first {
				tc.t.Errorf("Describe(%q) = %+v at %s, and %+v at %s", name, first, nodes[0], r, at)
			}
		}
		if len(holders) == 1 && (first.State != Live || first.Holder != id(holders[0])) {
			tc.t.Errorf("Describe(%q) at %s = %+v, want the holder %s", name, nodes[0], first, holders[0])
		}
	}
}

// agreeOnGroup checks that all nodes know the same members of a group.
func (tc *testCluster) agreeOnGroup(nodes []string, name string, holders []string) {
	tc.t.Helper()
	for _, at := range nodes {
		var live []string
		for _, r := range tc.nodes[at].registry.List(tc.t.Context()) {
			if r.Name == name && r.State == Live {
				live = append(live, r.HolderName)
			}
		}
		if slices.Sort(live); !slices.Equal(live, holders) {
			tc.t.Errorf("the members of %q at %s = %v, want %v", name, at, live, holders)
		}
	}
}
