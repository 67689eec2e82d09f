package nodetest

import (
	"slices"

	"github.com/vatwork/vatwork/cluster"
)

// seedsFor returns the default Config.Join of a simulated node that is about to start.
func (s *Simulation) seedsFor(name string) (seeds []string) {
	for _, p := range s.allProcesses() { // This comes first, so that of two nodes that restart at the same time, one joins the other.
		if p.name == name {
			p.hasNextRun.Store(true)
		}
	}
	for _, p := range s.allProcesses() { // A restarted node keeps its address, so its latest run overrides earlier ones.
		address := p.node.Member().GossipAddr()
		switch s.noteIfOutlived(p); {
		case p.name == name:
		case p.wasOutlived.Load() && !p.hasNextRun.Load():
			seeds = slices.DeleteFunc(seeds, func(a string) bool { return a == address })
		case !slices.Contains(seeds, address):
			seeds = append(seeds, address)
		}
	}
	return seeds
}

// noteIfOutlived marks p if it has stopped and a running node knows it as a member. New nodes then leave it out of Config.Join.
func (s *Simulation) noteIfOutlived(p *process) {
	hasMet := func(other *process) bool {
		return other.isRunning() && other.name != p.name &&
			slices.ContainsFunc(other.node.Member().Members(), func(m cluster.Member) bool { return m.ID == p.node.Vat().ID() })
	}
	if !p.isRunning() && !p.wasOutlived.Load() && slices.ContainsFunc(s.allProcesses(), hasMet) {
		p.wasOutlived.Store(true)
	}
}

// withoutStrangers removes the nodes of other clusters from seeds, because saved.Serve would wait for them in vain.
func (c *Cluster) withoutStrangers(seeds []string, clusterName string) []string {
	isStranger := map[string]bool{}
	for _, p := range c.allProcesses() { // A node that is restarting may be changing its cluster.
		isStranger[p.node.Member().GossipAddr()] = p.cluster != clusterName && !p.hasNextRun.Load()
	}
	return slices.DeleteFunc(seeds, func(address string) bool { return isStranger[address] })
}
