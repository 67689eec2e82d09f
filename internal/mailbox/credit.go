package mailbox

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// An Amount is a number of calls or messages, and the bytes of their parameters.
type Amount struct{ Count, Bytes int }

func (a *Amount) add(n Amount)    { a.Count, a.Bytes = a.Count+n.Count, a.Bytes+n.Bytes }
func (a *Amount) remove(n Amount) { a.Count, a.Bytes = a.Count-n.Count, a.Bytes-n.Bytes }

// Actors that send to each other would otherwise deadlock when their mailboxes are full.
const stallLimit = 10 * time.Second // how long a method or Actor.Do waits for room while the receiver makes no progress; beyond: overloaded

// ErrStalled is the error of a sender that waits [WhileProgressing].
var ErrStalled = errors.New(fmt.Sprint("the receiver has taken no one-way message for ", stallLimit))

// Patience says how long a sender waits for room, apart from its context.
type Patience bool

const (
	Indefinitely     Patience = false
	WhileProgressing Patience = true // for senders that the receiver may be waiting for
)

// A Credit counts messages in flight, and makes their senders wait in line at a limit. One message always fits, whatever
// its size. The zero value has room for just that.
type Credit struct {
	mu       sync.Mutex
	limit    Amount
	used     Amount
	line     *sender // the first one that waits, in a ring; nil if none does
	progress uint32  // changes whenever the receiver begins or finishes something
}

// A sender waits for room.
type sender struct {
	n          Amount
	admitted   chan struct{}
	prev, next *sender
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

// Progress returns a number that changes whenever the receiver makes progress.
func (c *Credit) Progress() uint32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.progress
}

func (c *Credit) hasRoomLocked() bool {
	return c.used.Count == 0 || c.used.Count < c.limit.Count && c.used.Bytes < c.limit.Bytes
}

// TryTake takes n if there is room. Room goes to waiting senders first, so TryTake never overtakes them.
func (c *Credit) TryTake(n Amount) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tryTakeLocked(n)
}

func (c *Credit) tryTakeLocked(n Amount) bool {
	hasRoom := c.hasRoomLocked()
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

// Take waits in line until there is room, and takes n. It fails with the error of ctx, or with ErrStalled.
func (c *Credit) Take(ctx context.Context, n Amount, p Patience) error {
	s, progress := c.join(n)
	if s == nil {
		return nil
	}
	for {
		var stalled <-chan time.Time
		if p == WhileProgressing {
			stalled = time.After(stallLimit)
		}
		select {
		case <-s.admitted:
			return nil
		case <-ctx.Done():
			return c.leave(s, ctx.Err())
		case <-stalled:
		}
		before := progress
		if progress = c.Progress(); progress == before {
			return c.leave(s, ErrStalled)
		}
	}
}

// join puts a sender at the end of the line. It returns nil if it could take n at once.
func (c *Credit) join(n Amount) (s *sender, progress uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tryTakeLocked(n) {
		return nil, 0
	}
	s = &sender{n: n, admitted: make(chan struct{})}
	if first := c.line; first == nil {
		s.prev, s.next, c.line = s, s, s
	} else {
		s.prev, s.next = first.prev, first
		s.prev.next, first.prev = s, s
	}
	return s, c.progress
}

// leave takes s out of the line, and returns err. If s was admitted meanwhile, it returns nil.
func (c *Credit) leave(s *sender, err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.next == nil {
		return nil
	}
	c.removeLocked(s)
	return err
}

func (c *Credit) removeLocked(s *sender) {
	if s.next == s {
		c.line = nil
	} else if s.prev.next, s.next.prev = s.next, s.prev; c.line == s {
		c.line = s.next
	}
	s.prev, s.next = nil, nil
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
	c.admitLocked()
}

// admitLocked wakes as many senders as fit. It takes their room for them, so each sender wakes only once.
func (c *Credit) admitLocked() {
	for s := c.line; s != nil && c.tryTakeLocked(s.n); s = c.line {
		c.removeLocked(s)
		close(s.admitted)
	}
}
