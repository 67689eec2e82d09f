package mailbox

import (
	"sync"
	"sync/atomic"
)

// An Amount is a number of calls or messages, and the bytes of their parameters.
type Amount struct{ Count, Bytes int }

func (a *Amount) add(n Amount)    { a.Count, a.Bytes = a.Count+n.Count, a.Bytes+n.Bytes }
func (a *Amount) remove(n Amount) { a.Count, a.Bytes = a.Count-n.Count, a.Bytes-n.Bytes }

// A Credit counts messages in flight, and makes their senders wait in line at a limit. One message always fits, whatever
// its size. The zero value has room for just that.
//
// A sender whose wait is part of a cycle gets a higher limit from Grant, until the Credit has drained. The limit of all
// other senders stays as it is. Otherwise they would fill the new room, and the cycle would jam and grow without end.
type Credit struct {
	mu        sync.Mutex
	limit     Amount
	used      Amount
	line      *waiter // the first one, in a ring; nil if nobody waits. Those with a grant come first.
	grants    *grants // nil unless a sender has a higher limit
	progress  uint32  // see Progress
	hasGrants atomic.Bool
}

// A Sender identifies the sender of a message for Grant. It must be comparable. nil is anonymous, and never has a grant.
type Sender any

type grants struct {
	counts   map[Sender]int
	returned int // messages that Give has returned since the first grant
}

// A waiter is a sender's place in line.
type waiter struct {
	n          Amount
	sender     Sender
	due        int // value of grants.returned at which it is admitted without room; 0 if not set
	admitted   chan struct{}
	prev, next *waiter
}

// SetLimit changes the limit. What is in use stays, even if it exceeds the new one.
func (c *Credit) SetLimit(limit Amount) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit = limit
	c.admitLocked()
}

// Usage returns what is in use, and the limit.
func (c *Credit) Usage() (used, limit Amount) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used, c.limit
}

// Progress returns a number that changes whenever the receiver finishes a message.
func (c *Credit) Progress() uint32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.progress
}

// HasGrants reports whether the identity of a sender makes any difference at the moment.
func (c *Credit) HasGrants() bool { return c.hasGrants.Load() }

// Grant lets s send while fewer than count messages are in flight. The limit in bytes still applies.
func (c *Credit) Grant(s Sender, count int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.used.Count == 0 {
		return
	}
	if c.grants == nil {
		c.grants = &grants{counts: map[Sender]int{}}
		c.hasGrants.Store(true)
	}
	c.grants.counts[s] = max(count, c.grants.counts[s])
	var own []*waiter
	for w := c.line; w != nil; w = c.nextLocked(w) {
		if w.sender == s {
			own = append(own, w)
		}
	}
	for _, w := range own {
		c.removeLocked(w)
		c.insertLocked(w)
	}
	c.admitLocked()
}

// CancelGrants takes back what Grant has allowed and is still unused. A sender in a cycle has to ask again.
func (c *Credit) CancelGrants() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.grants != nil {
		for s := range c.grants.counts {
			c.grants.counts[s] = 1
		}
	}
}

func (c *Credit) grantLocked(s Sender) int {
	if c.grants == nil || s == nil {
		return 0
	}
	return c.grants.counts[s]
}

func (c *Credit) hasRoomLocked(s Sender) bool {
	return c.used.Count == 0 || c.used.Bytes < c.limit.Bytes && (c.used.Count < c.limit.Count || c.used.Count < c.grantLocked(s))
}

// TryTake takes n if there is room. Room goes to waiting senders first, so only a sender with a grant overtakes them.
func (c *Credit) TryTake(n Amount, s Sender) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tryTakeLocked(n, s)
}

func (c *Credit) tryTakeLocked(n Amount, s Sender) bool {
	hasRoom := c.hasRoomLocked(s)
	if hasRoom {
		c.used.add(n)
	}
	return hasRoom
}

// Overdraw takes n even if there is no room.
func (c *Credit) Overdraw(n Amount) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.used.add(n)
}

// Take takes n. If there is no room, it gets in line and calls await, whose error it returns unless it has got room after all.
func (c *Credit) Take(n Amount, s Sender, await Awaiter) error {
	w := c.join(n, s)
	if w == nil {
		return nil
	}
	if err := await(w.admitted); err != nil && c.leave(w) {
		return err
	}
	return nil
}

// join puts a sender in line. It returns nil if it could take n at once.
func (c *Credit) join(n Amount, s Sender) *waiter {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tryTakeLocked(n, s) {
		return nil
	}
	w := &waiter{n: n, sender: s, admitted: make(chan struct{})}
	c.insertLocked(w)
	return w
}

// leave takes w out of the line. It reports false if w was admitted meanwhile.
func (c *Credit) leave(w *waiter) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.next == nil {
		return false
	}
	c.removeLocked(w)
	return true
}

// insertLocked puts w at the end of the line, or at its front if it has a grant.
func (c *Credit) insertLocked(w *waiter) {
	first := c.line
	if first == nil {
		w.prev, w.next, c.line = w, w, w
		return
	}
	w.prev, w.next = first.prev, first
	w.prev.next, first.prev = w, w
	if c.grantLocked(w.sender) > 0 {
		c.line = w
	}
}

func (c *Credit) removeLocked(w *waiter) {
	if c.line == w {
		c.line = c.nextLocked(w)
	}
	w.prev.next, w.next.prev = w.next, w.prev
	w.prev, w.next = nil, nil
}

// nextLocked returns the waiter behind w, or nil.
func (c *Credit) nextLocked(w *waiter) *waiter {
	if w.next == c.line {
		return nil
	}
	return w.next
}

// Give returns n.
func (c *Credit) Give(n Amount) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.giveLocked(n)
}

func (c *Credit) giveLocked(n Amount) {
	c.used.remove(n)
	c.progress++
	switch {
	case c.grants == nil:
	case c.used.Count > 0:
		c.grants.returned += n.Count
	default:
		c.grants = nil
		c.hasGrants.Store(false)
	}
	c.admitLocked()
}

// admitLocked wakes as many senders as fit. It takes their room for them, so each sender wakes only once.
func (c *Credit) admitLocked() {
	for w := c.line; w != nil; {
		next := c.nextLocked(w)
		switch {
		case c.hasRoomLocked(w.sender) || c.isDueLocked(w):
			c.used.add(w.n)
			c.removeLocked(w)
			close(w.admitted)
		case c.grantLocked(w.sender) == 0:
			return
		}
		w = next
	}
}

// isDueLocked reports whether the receiver has finished as many messages as were ahead of w when its turn came. A cycle
// may keep the Credit above its limit forever, and must not starve the senders outside of it.
func (c *Credit) isDueLocked(w *waiter) bool {
	if c.grants == nil || c.grantLocked(w.sender) > 0 {
		return false
	}
	if w.due == 0 {
		w.due = c.grants.returned + c.used.Count
	}
	return c.grants.returned >= w.due && c.used.Bytes < c.limit.Bytes
}

// What a message counts for beside its parameters when a Credit grows. Otherwise the limit in bytes would not bound memory.
const (
	packedBytes = 16  // for each message
	entryBytes  = 256 // for each message that is stored by itself, and for each series or batch
)

// Footprint returns the bytes that n counts for when a Credit grows, if it is stored in so many entries.
func Footprint(n Amount, entries int) int { return n.Bytes + packedBytes*n.Count + entryBytes*entries }

// Doubled returns the count for the next Grant: twice that of used, or as much as keeps its footprint within maxBytes. At
// that limit, the result is no more than used.Count.
func Doubled(used Amount, footprint, maxBytes int) int {
	return int(float64(used.Count) * min(2, float64(maxBytes)/float64(max(footprint, 1))))
}
