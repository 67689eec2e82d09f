package nodetest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/internal/sim/memdb"
)

// Partition silently drops all packets between the named nodes or clients and all others, until Heal. Partitions add up.
// Like the other network faults, it doesn't affect the database: see BreakDatabase.
//
// The names are one side of the partition, so Partition("a") separates a from b. If several names leave nobody on the
// other side, the test fails.
func (s *Simulation) Partition(side ...string) {
	s.checkNames(side...)
	s.world.Notef("partition %s from the others", strings.Join(side, ", "))
	s.world.Network.Partition(side...)
	if len(side) > 1 {
		side = slices.Clone(side)
		time.AfterFunc(time.Nanosecond, func() { // The test may be about to start the other side.
			if !s.hasOthers(side) {
				s.t.Errorf("nodetest: Partition(%q) leaves nobody on the other side: to separate %s from the others, name only %[2]s", side, side[0])
			}
		})
	}
}

// hasOthers reports whether there is a node or client besides the named ones, even one that is down or still starting.
func (s *Simulation) hasOthers(names []string) bool {
	if !s.world.Network.HasDialed(sim.TestHost) {
		names = append(slices.Clone(names), sim.TestHost)
	}
	return slices.ContainsFunc(s.world.Network.Hosts(), func(host string) bool { return !slices.Contains(names, host) })
}

// PartitionOneWay drops all packets from one node or client to another, until Heal. Gossip packets still arrive in the
// other direction. Connections stall in both, because acknowledgments are dropped, too.
func (s *Simulation) PartitionOneWay(from, to string) {
	s.checkNames(from, to)
	s.world.Notef("drop packets from %s to %s", from, to)
	s.world.Network.Block(from, to)
}

// Degrade makes the network lose a fraction of all packets, from 0 to 1, and delay each one by a random time of up to
// delay, until Heal or the next Degrade. As with TCP, connections retransmit, and keep their bytes in order.
func (s *Simulation) Degrade(loss float64, delay time.Duration) {
	if !(loss >= 0 && loss <= 1) || delay < 0 {
		panic(fmt.Sprintf("nodetest: Degrade(%v, %v): want a loss from 0 to 1, and a delay of 0 or more", loss, delay))
	}
	s.world.Notef("lose %.0f%% of packets, and delay them by up to %v", 100*loss, delay)
	s.world.Network.Degrade(loss, delay)
}

// Reset breaks the current connections of a node or client, as a restarted proxy would. New connections work.
func (s *Simulation) Reset(name string) {
	s.checkNames(name)
	s.world.Notef("reset the connections of %s", name)
	s.world.Network.Reset(name)
}

// A DatabaseFault is a way in which [Simulation.BreakDatabase] makes the shared database fail: [DatabaseDown],
// [DatabaseHangs] or [DatabaseLosesReplies].
type DatabaseFault int

const (
	// DatabaseDown makes all statements fail at once.
	DatabaseDown = DatabaseFault(memdb.Down)

	// DatabaseHangs holds statements back until the fault ends. They then arrive even if their sender has given up.
	DatabaseHangs = DatabaseFault(memdb.Hangs)

	// DatabaseLosesReplies commits each write of objects' data, and then reports an error to the writer.
	DatabaseLosesReplies = DatabaseFault(memdb.LosesReplies)
)

var databaseFaults = map[DatabaseFault]string{DatabaseDown: "is down", DatabaseHangs: "hangs", DatabaseLosesReplies: "loses replies"}

// BreakDatabase makes the shared database fail for the named nodes, or for all if none is named, until Heal.
func (s *Simulation) BreakDatabase(fault DatabaseFault, nodes ...string) {
	s.checkNames(nodes...)
	if databaseFaults[fault] == "" {
		panic(fmt.Sprintf("nodetest: BreakDatabase: unknown fault %d", fault))
	}
	s.world.Notef("the database %s for %s", databaseFaults[fault], cmp.Or(strings.Join(nodes, ", "), "all nodes"))
	s.database.Break(memdb.Fault(fault), nodes...)
}

// Heal ends all faults of the network and the database. Nodes then need some seconds to find each other again. Heal
// restarts no node.
func (s *Simulation) Heal() {
	s.world.Notef("heal")
	s.heal()
}

func (s *Simulation) heal() {
	s.world.Network.Heal()
	s.database.Heal()
}

// checkNames catches typos, which would make a fault harmless.
func (s *Simulation) checkNames(names ...string) {
	for _, name := range names {
		if !s.world.Network.Has(name) {
			panic(fmt.Sprintf("nodetest: there is no node or client %q", name))
		}
	}
}
