package nodetest

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/clock"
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
	began := time.Now().Add(time.Second).Truncate(time.Second)
	for _, step := range c.plan(d) {
		if !clock.Sleep(ctx, time.Until(began.Add(step.at))) {
			return
		}
		step.do()
	}
	if !clock.Sleep(ctx, time.Until(began.Add(d))) {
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

// chaos plans one call of Chaos. The plan never depends on the state of the cluster, which differs between runs.
type chaos struct {
	*Simulation
	random   *rand.Rand
	hosts    []string // of nodes and clients
	nodes    []string
	deployed []*program
	steps    []step
	restarts sync.WaitGroup
}

type step struct {
	at time.Duration
	do func()
}

func (s *Simulation) newChaos() *chaos {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rounds++
	c := &chaos{Simulation: s, random: rand.New(rand.NewPCG(s.world.Seed, s.rounds))}
	for _, p := range s.programs {
		if c.nodes = append(c.nodes, p.name); p.setup != nil {
			c.deployed = append(c.deployed, p)
		}
	}
	c.hosts = slices.Concat(c.nodes, s.clients)
	return c
}

// plan returns the steps of the next d, in order.
func (c *chaos) plan(d time.Duration) []step {
	var kinds []func(at, left time.Duration)
	add := func(isPossible bool, kind func(at, left time.Duration)) {
		// Uneven weights let some seeds pile up one kind of fault, which an even mix rarely does.
		for n := []int{0, 1, 1, 3}[c.random.IntN(4)]; isPossible && n > 0; n-- {
			kinds = append(kinds, kind)
		}
	}
	for tries := 0; len(kinds) == 0 && tries < 100; tries++ {
		add(len(c.hosts) > 1, c.lasting(c.partition))
		add(len(c.hosts) > 1, c.lasting(c.degrade))
		add(len(c.hosts) > 1, c.reset)
		add(c.database.IsUsed(), c.lasting(c.breakDatabase))
		add(len(c.deployed) > 0, c.outage(func(p *process) { c.crash(p, false) }))
		add(len(c.deployed) > 0, c.outage(func(p *process) { c.crash(p, true) }))
		add(len(c.deployed) > 0, c.outage(c.stop))
	}
	pace := min(c.between(2*time.Second, 10*time.Second), d/2)
	for at := c.between(pace/50, pace); at < d && len(kinds) > 0; at += c.between(pace/50, 2*pace) {
		pick(c, kinds)(at, d-at)
	}
	slices.SortStableFunc(c.steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	return c.steps
}

func pick[T any](c *chaos, all []T) T { return all[c.random.IntN(len(all))] }

// between returns a time in whole milliseconds, for which each order of magnitude is equally likely.
func (c *chaos) between(least, most time.Duration) time.Duration {
	least, most = max(least, time.Millisecond), max(most, time.Millisecond)
	return time.Duration(float64(least) * math.Pow(float64(most)/float64(least), c.random.Float64())).Round(time.Millisecond)
}

// lasting plans a fault that needs Heal. Heal also ends the faults that overlap with it.
func (c *chaos) lasting(choose func() func()) func(at, left time.Duration) {
	return func(at, left time.Duration) {
		c.steps = append(c.steps, step{at, choose()})
		if length := c.between(300*time.Millisecond, 2*time.Minute); length < left {
			c.steps = append(c.steps, step{at + length, c.Heal})
		}
	}
}

func (c *chaos) partition() func() {
	hosts := slices.Clone(c.hosts)
	c.random.Shuffle(len(hosts), func(i, k int) { hosts[i], hosts[k] = hosts[k], hosts[i] })
	if c.random.IntN(3) == 0 {
		return func() { c.PartitionOneWay(hosts[0], hosts[1]) }
	}
	side := hosts[:1+c.random.IntN(len(hosts)/2)]
	return func() { c.Partition(side...) }
}

func (c *chaos) degrade() func() {
	loss, delay := pick(c, []float64{0, 0.01, 0.1, 0.3}), c.between(5*time.Millisecond, time.Second)
	return func() { c.Degrade(loss, delay) }
}

func (c *chaos) reset(at, _ time.Duration) {
	host := pick(c, c.hosts)
	c.steps = append(c.steps, step{at, func() { c.Reset(host) }})
}

func (c *chaos) breakDatabase() func() {
	fault := pick(c, []DatabaseFault{DatabaseDown, DatabaseHangs, DatabaseLosesReplies})
	nodes := pick(c, [][]string{nil, {pick(c, c.nodes)}})
	return func() { c.BreakDatabase(fault, nodes...) }
}

// outage plans that a node goes down, and starts again. The step does nothing if the node is down or restarting already.
func (c *chaos) outage(bringDown func(*process)) func(at, left time.Duration) {
	return func(at, left time.Duration) {
		prog, length := pick(c, c.deployed), min(c.between(50*time.Millisecond, time.Minute), left)
		c.steps = append(c.steps, step{at, func() {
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
		}})
	}
}
