//go:build unix

package crowd

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

var (
	guestCount = flag.Int("guests", 1000, "number of guests")
	tabCount   = flag.Int("tabs", 1000, "number of WebSocket sessions")
	roomCount  = flag.Uint("rooms", 100, "number of rooms, where there are many")
	every      = flag.Duration("every", 5*time.Second, "average time between a person's calls")
	pause      = flag.Duration("pause", 8*time.Second, "time between a node's start and the next fault")
	duration   = flag.Duration("for", 5*time.Minute, "how long TestSoak runs before the last crowd leaves")
	keep       = flag.String("keep", "", "directory in which to keep the processes' logs and profiles")
)

// A layout assigns a room to each person.
type layout func(person uint32) string

func oneRoom(uint32) string { return "hot" }

func manyRooms(person uint32) string { return fmt.Sprint(uint(person) % *roomCount) }

// mixedRooms puts three quarters of the crowd into one room.
func mixedRooms(person uint32) string {
	if person%4 == 3 {
		return manyRooms(person / 4)
	}
	return oneRoom(person)
}

// TestDeployment takes a crowd through a rolling restart, a revocation and two kills. No process may crash, every
// acknowledged call must count once, and every subscriber must come back.
func TestDeployment(t *testing.T) {
	longtests.Only(t)
	t.Run("hot", func(t *testing.T) { newCrowd(t, oneRoom, false).deploy() })
	t.Run("many", func(t *testing.T) { newCrowd(t, manyRooms, false).deploy() })
}

// TestStarved expects the same while the nodes, guests and tabs are paused for half of the time.
func TestStarved(t *testing.T) {
	longtests.Only(t)
	t.Run("hot", func(t *testing.T) { newCrowd(t, oneRoom, true).deploy() })
	t.Run("many", func(t *testing.T) { newCrowd(t, manyRooms, true).deploy() })
}

func (c *crowd) deploy() {
	for _, g := range c.groups() {
		before := c.memory()
		c.fill(g)
		c.logf("%d idle %s: %d kB each, in the heaps and stacks of all nodes", g.size, g.name, (c.memory()-before)/int64(max(g.size, 1))/1000)
	}
	c.play()
	for _, name := range nodeNames {
		c.restart(name, "stop", c.stop)
	}
	c.restart(c.host(), "kill", c.kill)
	c.revoke()
	c.slowDown(4 * time.Second)
	c.restart(c.host(), "with slow loading, kill", c.kill)
	c.leave()
}

func nodesExcept(name string) []string {
	return slices.DeleteFunc(slices.Clone(nodeNames), func(other string) bool { return other == name })
}

// failOverTo kills the busiest room's hosts until the named node has taken over its crowd, and then starts them again.
func (c *crowd) failOverTo(name string) {
	var down []string
	for host := c.host(); host != name; host = c.host() {
		c.kill(host)
		down = append(down, host)
		c.rollCall()
	}
	for _, host := range down {
		c.start(host)
	}
}

// TestSoak repeats those faults, but spares one node. When the crowd has left, that node and the guests' process must
// be back at their levels. Go keeps the memory of emptied maps, so heaps are compared with those
// after a first crowd, which warms the processes up. That crowd has to reach the spared node, too.
func TestSoak(t *testing.T) {
	longtests.Only(t)
	c := newCrowd(t, mixedRooms, false)
	c.isSpread = true

	// The survivor is the node that takes over the hot room, so that the room keeps moving to it and away again.
	c.rooms = []string{oneRoom(0)}
	first := c.host()
	c.stop(first)
	survivor := c.host()
	c.start(first)
	watched := []*process{c.nodes[survivor], c.guests.process}
	var faults []func()
	for _, name := range nodesExcept(survivor) {
		faults = append(faults, func() { c.restart(name, "stop", c.stop) }, func() { c.restart(name, "kill", c.kill) }, c.revoke)
	}

	var cold, warm []level
	for _, p := range watched {
		cold = append(cold, c.logLevel(p, "before the crowd"))
	}
	c.play()
	for _, name := range nodesExcept(survivor) {
		c.restart(name, "kill", c.kill)
	}
	c.failOverTo(survivor)
	c.leave()
	for i, p := range watched {
		warm = append(warm, c.awaitLevel(p, cold[i]))
	}

	c.play()
	for i := 0; i < len(faults) || time.Since(c.began) < *duration; i++ {
		faults[i%len(faults)]()
		if (i+1)%len(faults) == 0 {
			for _, p := range append(watched, c.tabs.process) {
				c.logLevel(p, "with the crowd")
			}
		}
	}
	c.leave()
	for i, p := range watched {
		if l := c.awaitLevel(p, cold[i]); l.ownHeap() > warm[i].ownHeap()*3/2+2e6 {
			t.Errorf("%s has %v; after the first crowd, it had %v", p.name, l, warm[i])
		}
	}
}
