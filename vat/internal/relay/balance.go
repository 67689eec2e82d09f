package relay

import (
	"cmp"
	"slices"
	"time"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A balancer chooses the least busy member of a group for each call. It belongs to the loop. One-way messages and stream items don't
// come here: they go to a member with credit.
//
// A member's load is its calls in flight, and the objects that they have returned, while this vat holds them. Equal loads take turns.
// That alone would still give a slow member as many calls at a time as the others, and every few calls of a lone caller. So the load of
// a member whose latest calls were all slow is multiplied by how slow they were. A member that fails at once has no load, so it only gets its turn.
type balancer struct {
	group    *flow.Group
	listed   []flow.Member // as of the latest call
	members  []*member     // for listed
	byID     map[string]*member
	unplaced []*choice // calls that have begun to wait for a member
	refused  []func()  // resume the calls that all members so far have refused, while the group is forming
	turn     int
}

type member struct {
	flow.Member
	load      int
	isLocal   bool                         // It is in this vat, so its times are no measure for the others.
	mean      map[rpc.Method]time.Duration // of recent calls
	slowCalls int                          // consecutive ones
	slowness  int                          // the factor by which the latest one was slow
	failures  int                          // consecutive calls that have failed
	skipped   int                          // calls that others have got since its latest one
}

const (
	slowFactor = 3                // times the other members' usual time, plus slowMargin, make a call slow
	slowMargin = time.Millisecond // Schedulers cause that much.
	streak     = 3                // consecutive slow or failed calls make their member slow or failing
	firstProbe = 16               // calls, after which a slow member's load counts as it is, so that it can recover. Each slow probe doubles it, four times.
	lastResort = 1 << 30          // the cost of a failing member before its turn
)

// cost returns what another call at m weighs, in a group of that size.
func (m *member) cost(members int) int {
	switch {
	case m.failures >= streak && m.skipped < members:
		return lastResort + m.load
	case m.slowCalls >= streak && m.skipped < firstProbe<<min(m.slowCalls-streak, 4):
		return (m.load + 1) * m.slowness
	}
	return m.load + 1
}

// refresh follows the changes of the group.
func (b *balancer) refresh() {
	listed := b.group.Members()
	if len(listed) == len(b.listed) && (len(listed) == 0 || &listed[0] == &b.listed[0]) {
		return
	}
	b.listed, b.members = listed, b.members[:0]
	for id, m := range b.byID {
		if m.load == 0 && !slices.ContainsFunc(listed, func(x flow.Member) bool { return x.ID == id }) {
			delete(b.byID, id)
		}
	}
	for _, x := range listed {
		m := b.memberOf(x.ID)
		m.Slot, b.members = x.Slot, append(b.members, m)
	}
	b.unplaced = slices.DeleteFunc(b.unplaced, (*choice).place)
}

func (b *balancer) memberOf(id string) *member {
	if b.byID[id] == nil {
		b.byID[id] = &member{Member: flow.Member{ID: id}, mean: map[rpc.Method]time.Duration{}}
	}
	return b.byID[id]
}

// choose returns the cheapest member that hasn't been tried, or nil.
func (b *balancer) choose(tried []*member) (best *member) {
	first, n, least := b.turn+1, len(b.members), 0
	for i := range n {
		at := (first + i) % n
		m := b.members[at]
		m.skipped++
		if cost := m.cost(n); (best == nil || cost < least) && !slices.Contains(tried, m) {
			best, least, b.turn = m, cost, at
		}
	}
	return best
}

// measure records how long a call of method has taken at m. If it hasn't returned, it would have taken longer.
func (b *balancer) measure(m *member, method rpc.Method, took time.Duration, hasReturned bool) {
	mean, isKnown := m.mean[method]
	if !isKnown {
		mean = took
	}
	if hasReturned {
		m.mean[method] = mean + (took-mean)/8
	}
	if usual, ok := b.usualTime(m, method, took); ok && took > slowFactor*usual+slowMargin {
		m.slowCalls, m.slowness = m.slowCalls+1, int(min(took/(usual+1), 1<<16))
	} else if hasReturned {
		m.slowCalls = 0
	}
}

// usualTime returns the median time of a method at the members other than m. It doesn't look if a call that took so long can't be slow.
func (b *balancer) usualTime(m *member, method rpc.Method, took time.Duration) (_ time.Duration, ok bool) {
	if took <= slowMargin {
		return 0, false
	}
	means := make([]time.Duration, 0, 16)
	for _, other := range b.members {
		if mean, isKnown := other.mean[method]; isKnown && other != m && !other.isLocal {
			means = append(means, mean)
		}
	}
	if len(means) == 0 {
		return 0, false
	}
	slices.Sort(means)
	return means[len(means)/2], true
}

// A choice is the session.Chooser of one call.
type choice struct {
	*balancer
	relay  *Relay
	bound  engine.Bound // its context is nil for most calls
	method rpc.Method
	tried  []*member

	// Of the latest attempt:
	at    *member // nil while the group has none for slot
	slot  uint8   // 0 when it is over
	began time.Duration
}

// balance forwards a call to the least busy member of group.
func (x *Relay) balance(c *session.Call, group *flow.Group) {
	if x.balancer == nil {
		x.balancer = &balancer{group: group, byID: map[string]*member{}}
	}
	choice := &choice{balancer: x.balancer, relay: x, bound: engine.Bound{Context: engine.BoundOf(c)}, method: c.Method}
	x.forward(c, session.Attempting(choice), nil)
}

// Next implements session.Chooser.
func (c *choice) Next(call *session.Call) graph.Destination {
	isFirst := c.began == 0
	if !isFirst {
		if c.at != nil {
			c.tried = append(c.tried, c.at)
		}
		if len(c.tried) == 0 || c.relay.err != nil || c.relay.isReleased() {
			return nil
		}
		engine.Bind(call, c.bound.Context)
	}
	c.refresh()
	switch c.at, c.began = c.choose(c.tried), c.relay.table.local.Uptime(); {
	case c.at != nil:
		c.slot, c.at.load, c.at.skipped = c.at.Slot, c.at.load+1, 0
	case !isFirst:
		return nil
	default: // It waits for the member that this slot gets.
		c.turn++
		if len(c.unplaced) == cap(c.unplaced) {
			c.unplaced = slices.DeleteFunc(c.unplaced, (*choice).place)
		}
		c.slot, c.unplaced = uint8(c.turn%c.group.Slots+1), append(c.unplaced, c)
	}
	to := c.group.At(c.slot)
	if host, _ := session.HostBeyond(to); c.at != nil {
		c.at.isLocal = host == nil
	}
	return to
}

// AwaitNext implements session.Chooser.
func (c *choice) AwaitNext(f func()) bool {
	isForming := c.group.IsForming.Load()
	if isForming {
		c.refused = append(c.refused, f)
	}
	return isForming
}

// resumeChoices calls the functions of AwaitNext.
func (x *Relay) resumeChoices() {
	if b := x.balancer; b != nil {
		all := b.refused
		b.refused = nil
		for _, resume := range all {
			resume()
		}
	}
}

// place counts a call that has waited for a member as its load. It reports false if there is none yet.
func (c *choice) place() (isDone bool) {
	if c.slot == 0 || c.at != nil {
		return true
	}
	id := c.group.IDAt(c.slot)
	if id != "" {
		c.at, c.began = c.memberOf(id), c.relay.table.local.Uptime()
		c.at.load++
	}
	return id != ""
}

// Copy implements session.Chooser.
func (c *choice) Copy(params rpc.Content) rpc.Content {
	if content, ok := params.(*wire.Content); ok && (c.at == nil || c.group.IsForming.Load() || len(c.members) > len(c.tried)+1) {
		if clone := content.Clone(); clone != nil {
			return clone
		}
	}
	return nil
}

// Ended implements session.Chooser.
func (c *choice) Ended(hasReturned bool) {
	hadMember := c.at != nil
	c.place()
	if c.slot = 0; c.at == nil {
		return
	}
	c.at.load--
	if c.at.failures++; hasReturned {
		c.at.failures = 0
	}
	if hadMember {
		c.measure(c.at, c.method, c.relay.table.local.Uptime()-c.began, hasReturned)
	}
}

// Keep implements session.Chooser.
func (c *choice) Keep() (release func()) {
	m := cmp.Or(c.at, new(member))
	m.load++
	return func() { m.load-- }
}
