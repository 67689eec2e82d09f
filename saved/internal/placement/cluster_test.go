package placement

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/saved/database"
)

// A cluster runs real managers with fake slots on a fake database, in virtual time.
type cluster struct {
	*testing.T
	seed   uint64
	isBusy atomic.Bool // Slots refuse to leave unless they must.

	mu      sync.Mutex // guards the fields below, and node.presence
	nodes   map[string]*node
	owners  [database.Slots]string
	taken   [database.Slots]chan struct{} // closed when the owner's membership expires
	takes   int                           // counts the acquisitions of slots
	outage  error                         // fails all renewals
	cutOff  string                        // a node that has lost all the others
	serving atomic.Int32                  // slots that have begun and not ended
}

func inCluster(t *testing.T, seed uint64, f func(*cluster)) {
	synctest.Test(t, func(t *testing.T) { f(&cluster{T: t, seed: seed, nodes: map[string]*node{}}) })
}

func (c *cluster) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// A node is a manager, and implements its database.Membership.
type node struct {
	*Manager[*fakeSlot]
	cluster    *cluster
	presence   database.Presence
	isStopping atomic.Bool
	cancel     func()
}

func (c *cluster) join(name string, kinds ...string) *node {
	c.Helper()
	n, err := c.tryJoin(name, kinds...)
	if err != nil {
		c.Fatal(err)
	}
	return n
}

func (c *cluster) tryJoin(name string, kinds ...string) (n *node, err error) {
	ctx, cancel := context.WithCancel(c.Context())
	n = &node{cluster: c, cancel: cancel, presence: database.Presence{WantsNone: true}}
	n.Manager = New(Config[*fakeSlot]{
		Node: name, Member: n, Log: slog.New(slog.DiscardHandler), Kinds: kinds,
		Begin: n.begin, Resume: func() {}, IsStopping: n.isStopping.Load, Tell: c.tell, Failed: n.unreachable,
	})
	n.Missing, err = CheckKinds(ctx, n, kinds)
	if err != nil {
		return nil, err
	}
	c.locked(func() { c.nodes[name] = n })
	n.Start(ctx)
	c.Cleanup(n.Wait)
	return n, nil
}

func (c *cluster) tell(_ context.Context, name string) {
	c.locked(func() {
		if n := c.nodes[name]; n != nil {
			n.RebalanceSoon()
		}
	})
}

func (n *node) unreachable() (others []string) {
	c := n.cluster
	c.locked(func() {
		if c.cutOff == n.Node {
			others = slices.DeleteFunc(slices.Sorted(maps.Keys(c.nodes)), func(name string) bool { return name == n.Node })
		}
	})
	return others
}

// stop hands over the node's slots, and then removes it.
func (n *node) stop() {
	n.Resign(n.cluster.Context())
	n.LeaveAll()
	if left := len(n.Slots()); left > 0 {
		n.cluster.Errorf("%s has %d slots after LeaveAll", n.Node, left)
	}
	n.crash()
}

func (n *node) crash() {
	n.cancel()
	synctest.Wait() // No renewal may begin to leave a slot during Wait.
	n.Wait()
	n.cluster.serving.Add(-int32(len(n.Slots())))
	n.cluster.locked(func() { delete(n.cluster.nodes, n.Node) })
	n.expire()
}

// expire frees the node's slots, as a database does when renewals are late.
func (n *node) expire() {
	c := n.cluster
	synctest.Wait() // Each slot that was taken has begun.
	c.locked(func() {
		for i, owner := range c.owners {
			if owner == n.Node {
				c.owners[i] = ""
				close(c.taken[i])
			}
		}
	})
}

func (n *node) Interval() time.Duration       { return time.Second }
func (n *node) Confirm(context.Context) error { return nil }
func (n *node) Close() error                  { return nil }

func (n *node) Renew(_ context.Context, p database.Presence) (database.Ownership, error) {
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outage != nil {
		return database.Ownership{}, c.outage
	}
	n.presence = p
	o := database.Ownership{Owners: c.owners, Version: uint64(c.takes), Kinds: map[string][]string{}, Lost: map[string][]string{}}
	for name, other := range c.nodes {
		if !other.presence.WantsNone {
			o.Nodes, o.Kinds[name] = append(o.Nodes, name), other.presence.Kinds
		}
		if len(other.presence.Lost) > 0 {
			o.Lost[name] = other.presence.Lost
		}
	}
	slices.Sort(o.Nodes)
	return o, nil
}

func (n *node) Take(_ context.Context, slots []int) (map[int]database.Held, error) {
	c, held := n.cluster, map[int]database.Held{}
	c.locked(func() {
		for _, i := range slots {
			if c.owners[i] == "" {
				c.owners[i], c.taken[i], held[i] = n.Node, make(chan struct{}), nil
				c.takes++
			}
		}
	})
	return held, nil
}

// A fakeSlot takes a random time to leave, and may refuse the first attempt.
type fakeSlot struct {
	node        *node
	number      int
	taken       chan struct{}
	delay       time.Duration
	refusesOnce bool
	attempts    atomic.Int32
	isHeld      atomic.Bool // between PrepareMove and PostponeMove or CancelMove
}

func (n *node) begin(number int, _ database.Held) *fakeSlot {
	c := n.cluster
	random := rand.New(rand.NewPCG(c.seed, uint64(number)))
	x := &fakeSlot{node: n, number: number, delay: time.Duration(random.IntN(4)) * 400 * time.Millisecond, refusesOnce: random.IntN(20) == 0}
	c.locked(func() { x.taken = c.taken[number] })
	c.serving.Add(1)
	return x
}

func (x *fakeSlot) Taken() <-chan struct{} { return x.taken }
func (x *fakeSlot) PrepareMove() bool      { return x.isHeld.Swap(true) } // ready at the second call
func (x *fakeSlot) PostponeMove()          { x.isHeld.Store(false) }
func (x *fakeSlot) CancelMove()            { x.isHeld.Store(false) }
func (x *fakeSlot) Abandon()               { x.node.cluster.serving.Add(-1) }

func (x *fakeSlot) Leave() bool {
	c, isFirst := x.node.cluster, x.attempts.Add(1) == 1
	time.Sleep(x.delay)
	if (c.isBusy.Load() || isFirst && x.refusesOnce) && !x.node.MustLeave() {
		return false
	}
	c.serving.Add(-1)
	c.locked(func() {
		select {
		case <-x.taken:
		default:
			c.owners[x.number] = ""
		}
	})
	return true
}

// settle waits until moves have ended, and checks that exactly one node serves each slot: the one that all nodes know
// as its owner. It returns the number of acquisitions so far.
func (c *cluster) settle() (takes int) {
	c.Helper()
	time.Sleep(30 * time.Second)
	synctest.Wait()
	c.mu.Lock()
	owners, takes := c.owners, c.takes
	c.mu.Unlock()
	if i := slices.Index(owners[:], ""); i >= 0 {
		c.Fatalf("slot %d has no owner", i)
	}
	for name, n := range c.nodes {
		if known, err := n.Owners(c.Context(), 0); err != nil || known.Owners != owners {
			c.Fatalf("%s doesn't know the current owners (error: %v)", name, err)
		}
		for i, owner := range owners {
			x, serves := n.At(i)
			if serves != (owner == name) {
				c.Fatalf("slot %d belongs to %s, and %s serves it: %v", i, owner, name, serves)
			}
			if serves && x.isHeld.Load() && !c.isBusy.Load() {
				c.Fatalf("slot %d stays at %s, but is still prepared to move", i, name)
			}
		}
	}
	if got := c.serving.Load(); got != database.Slots {
		c.Fatalf("%d slots are running, want %d", got, database.Slots)
	}
	return takes
}

// wantShares settles, and checks that the given nodes share all slots, and that their shares differ by at most one.
func (c *cluster) wantShares(nodes ...*node) (takes int) {
	c.Helper()
	takes = c.settle()
	var shares []int
	sum := 0
	for _, n := range nodes {
		shares = append(shares, n.count())
		sum += n.count()
	}
	if sum != database.Slots || slices.Max(shares)-slices.Min(shares) > 1 {
		c.Fatalf("the shares are %v, want equal ones that add up to %d", shares, database.Slots)
	}
	return takes
}

// count returns how many slots the node owns in the database.
func (n *node) count() (count int) {
	n.cluster.locked(func() {
		for _, owner := range n.cluster.owners {
			if owner == n.Node {
				count++
			}
		}
	})
	return count
}
