package nodetest

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/sim"
)

// maxRecovery bounds how long Chaos waits for the nodes to see each other again.
const maxRecovery = 5 * time.Minute

// Chaos injects random faults for d, beginning at the next full second: partitions, delay, loss, resets, database
// faults, and crashes, power failures and graceful restarts of the nodes from Deploy. It then heals everything, and returns
// when those nodes are running again, and all running nodes see each other. Run the test's workload in other
// goroutines meanwhile.
//
// The faults and their times depend only on the seed, and on the names of the nodes and clients. Each seed emphasizes
// other kinds of faults. Chaos never stops clients, or nodes from Start, so the test can keep references there.
func (s *Simulation) Chaos(d time.Duration) {
	s.t.Helper()
	s.isRandom.Store(true)
	c, ctx := s.newChaos(), s.t.Context()
	if !c.Run(ctx, d, c.faults()...) {
		return
	}
	s.Heal()
	c.restarts.Wait()
	for _, p := range c.deployed {
		if !s.latest(p.name).isRunning() {
			s.Restart(p.name)
		}
	}
	for healed := time.Now(); !s.hasConverged() && clock.Sleep(ctx, 100*time.Millisecond); {
		if time.Since(healed) > maxRecovery {
			s.t.Errorf("the nodes don't see each other %v after the faults have ended", maxRecovery)
			return
		}
	}
	s.world.Notef("the cluster has recovered")
}

// hasConverged reports whether each running node lists all others of its cluster as alive.
func (s *Simulation) hasConverged() bool {
	running := s.running()
	for _, p := range running {
		members := p.node.Member().Members()
		for _, other := range running {
			i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == other.node.Vat().ID() })
			if other.cluster == p.cluster && (i < 0 || members[i].State != cluster.Alive) {
				return false
			}
		}
	}
	return true
}

// chaos plans one call of Chaos.
type chaos struct {
	*Simulation
	*sim.Schedule
	hosts    []string // of nodes and clients
	nodes    []string
	deployed []*program
	restarts sync.WaitGroup
}

func (s *Simulation) newChaos() *chaos {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rounds++
	c := &chaos{Simulation: s, Schedule: sim.NewSchedule(s.world.Seed, s.rounds)}
	for _, p := range s.programs {
		if c.nodes = append(c.nodes, p.name); p.setup != nil {
			c.deployed = append(c.deployed, p)
		}
	}
	c.hosts = slices.Concat(c.nodes, s.clients)
	return c
}

// faults returns all kinds of faults, with nil for those that don't apply to this cluster.
func (c *chaos) faults() []sim.Fault {
	when := func(isPossible bool, fault sim.Fault) sim.Fault {
		if !isPossible {
			return nil
		}
		return fault
	}
	return []sim.Fault{
		when(len(c.hosts) > 1, c.lasting(c.partition)),
		when(len(c.hosts) > 1, c.lasting(c.degrade)),
		when(len(c.hosts) > 1, c.reset),
		when(c.database.IsUsed(), c.lasting(c.breakDatabase)),
		when(len(c.deployed) > 0, c.outage(func(p *process) { c.crash(p, false) })),
		when(len(c.deployed) > 0, c.outage(func(p *process) { c.crash(p, true) })),
		when(len(c.deployed) > 0, c.outage(c.stop)),
	}
}

func pick[T any](c *chaos, all []T) T { return all[c.Schedule.Rand.IntN(len(all))] }

// lasting plans a fault that needs Heal. Heal also ends the faults that overlap with it.
func (c *chaos) lasting(choose func() func()) sim.Fault {
	return func(at, left time.Duration) {
		c.At(at, choose())
		if length := c.Between(300*time.Millisecond, 2*time.Minute); length < left {
			c.At(at+length, c.Heal)
		}
	}
}

func (c *chaos) partition() func() {
	hosts := slices.Clone(c.hosts)
	c.Schedule.Rand.Shuffle(len(hosts), func(i, k int) { hosts[i], hosts[k] = hosts[k], hosts[i] })
	if c.Schedule.Rand.IntN(3) == 0 {
		return func() { c.PartitionOneWay(hosts[0], hosts[1]) }
	}
	side := hosts[:1+c.Schedule.Rand.IntN(len(hosts)/2)]
	return func() { c.Partition(side...) }
}

func (c *chaos) degrade() func() {
	loss, delay := pick(c, []float64{0, 0.01, 0.1, 0.3}), c.Between(5*time.Millisecond, time.Second)
	return func() { c.Degrade(loss, delay) }
}

func (c *chaos) reset(at, _ time.Duration) {
	host := pick(c, c.hosts)
	c.At(at, func() { c.Reset(host) })
}

func (c *chaos) breakDatabase() func() {
	fault := pick(c, []DatabaseFault{DatabaseDown, DatabaseHangs, DatabaseLosesReplies})
	nodes := pick(c, [][]string{nil, {pick(c, c.nodes)}})
	return func() { c.BreakDatabase(fault, nodes...) }
}

// outage plans that a node goes down, and starts again. The step does nothing if the node is down or restarting already.
func (c *chaos) outage(bringDown func(*process)) sim.Fault {
	return func(at, left time.Duration) {
		prog, length := pick(c, c.deployed), min(c.Between(50*time.Millisecond, time.Minute), left)
		c.At(at, func() {
			select {
			case prog.busy <- struct{}{}:
			default:
				return
			}
			c.restarts.Go(func() {
				defer func() { <-prog.busy }()
				down, cancel := context.WithTimeout(c.t.Context(), length)
				defer cancel()
				bringDown(c.latest(prog.name))
				<-down.Done()
				c.revive(prog)
			})
		})
	}
}
