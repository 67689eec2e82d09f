package placement

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/saved/database"
)

// TestRandomMembership lets nodes join, stop, crash and lose their leases. Afterward, each slot has one owner, and the
// shares are equal. A single change moves only the share of the node that it affects, and each of those slots once.
func TestRandomMembership(t *testing.T) {
	for seed := range longtests.Pick[uint64](6, 200) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { inCluster(t, seed, changeMembership) })
	}
}

func changeMembership(c *cluster) {
	random := rand.New(rand.NewPCG(c.seed, database.Slots))
	var nodes []*node
	join := func() *node {
		nodes = append(nodes, c.join(fmt.Sprintf("%08x", random.Uint32()))) // anywhere in the order of names
		return nodes[len(nodes)-1]
	}
	// change returns a function that tells, once the cluster has settled, how many slots had to move.
	change := func() (what string, needed func() int) {
		if len(nodes) == 1 || random.IntN(2) == 0 {
			return "join", join().count
		}
		i := random.IntN(len(nodes))
		n, had := nodes[i], nodes[i].count()
		switch what = []string{"stop", "crash", "lost lease"}[random.IntN(3)]; what {
		case "stop":
			n.stop()
			nodes = slices.Delete(nodes, i, i+1)
		case "crash":
			n.crash()
			nodes = slices.Delete(nodes, i, i+1)
		default:
			n.expire()
		}
		return what, func() int { return had }
	}
	for range []int{1, 2, 3, 4, 7, 20}[c.seed%6] {
		join()
	}
	for range 4 {
		before := c.wantShares(nodes...)
		what, needed := change()
		if moved := c.wantShares(nodes...) - before; moved != needed() {
			c.Fatalf("a %s has moved %d slots among %d nodes, want %d", what, moved, len(nodes), needed())
		}
		for range 3 { // These overlap.
			change()
			time.Sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
		}
	}
	c.wantShares(nodes...)
}

// Each attempt to move a busy slot holds up its callers, so attempts are rare. A stop moves the slot regardless.
func TestBusySlots(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		c.isBusy.Store(true)
		a, b := c.join("a"), c.join("b")
		time.Sleep(5 * time.Minute)
		c.wantShares(a)
		last, _ := a.At(database.Slots - 1)
		if got := last.attempts.Load(); got < 2 || got > 20 {
			c.Errorf("%d attempts to move a busy slot, want 2 to 20", got)
		}
		a.isStopping.Store(true)
		c.wantShares(b)
	})
}

// If all nodes are stopping, their last calls may need any slot.
func TestLastStoppingNodeTakesAll(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		a, b := c.join("a"), c.join("b")
		c.wantShares(a, b)
		b.crash()
		a.isStopping.Store(true)
		c.wantShares(a)
		if a.HasOthers() {
			c.Error("HasOthers() = true for the last node")
		}
	})
}

func TestMinorityLeavesBusySlots(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		nodes := []*node{c.join("a"), c.join("b"), c.join("c")}
		c.wantShares(nodes...)
		c.isBusy.Store(true)
		c.locked(func() { c.cutOff = "a" })
		c.wantShares(nodes[1:]...)
		c.isBusy.Store(false)
		c.locked(func() { c.cutOff = "" })
		c.wantShares(nodes...)
	})
}

func TestStandbyForMissingKind(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		older, newer := c.join("a", "room"), c.join("b", "room", "user")
		before := c.wantShares(newer)
		late := c.join("c", "room")
		if _, err := c.tryJoin("d", "cart", "room"); err == nil {
			c.Error("a node has joined although neither it nor the owner serves all kinds")
		}
		if moved := c.wantShares(newer) - before; moved > 0 {
			c.Errorf("nodes that can't own slots have moved %d", moved)
		}
		newer.stop()
		c.wantShares(older, late)
	})
}

func TestOutageMovesNothing(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		a, b := c.join("a"), c.join("b")
		before := c.wantShares(a, b)
		for _, outage := range []error{errors.New("connection refused"), nil} {
			c.locked(func() { c.outage = outage })
			if moved := c.wantShares(a, b) - before; moved > 0 || a.Err() != outage {
				c.Errorf("%d slots have moved, and Err() = %v, want 0 and %v", moved, a.Err(), outage)
			}
		}
	})
}

func TestOwnersWaitsForChange(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		a := c.join("a")
		seen := uint64(c.wantShares(a))
		c.join("b")
		if o, err := a.Owners(c.Context(), seen); err != nil || !slices.Contains(o.Owners[:], "b") {
			c.Errorf("Owners has returned before b has taken a slot (error: %v)", err)
		}
		c.settle()
	})
}

// A node loses its lease while slots are trying to move, and takes them again before those attempts have failed.
func TestFailedMoveOfLostSlot(t *testing.T) {
	inCluster(t, 1, func(c *cluster) {
		c.isBusy.Store(true)
		a, b := c.join("a"), c.join("b")
		for len(a.Slots()) == database.Slots {
			time.Sleep(100 * time.Millisecond)
		}
		b.crash()
		a.expire()
		a.RebalanceSoon()
		c.wantShares(a)
	})
}
