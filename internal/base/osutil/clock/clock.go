package clock

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A Clock is ahead of the real time by what Advance and Set have skipped. A nil Clock has the real time.
type Clock struct {
	advancing sync.Mutex // held by Advance
	began     time.Time

	mu       sync.Mutex // guards the fields below
	ahead    time.Duration
	skipped  time.Duration // the part of ahead that is from Advance
	services map[Service]bool
	woken    map[string]int // how often objects were woken since Advance has set the clock
	changed  chan struct{}  // has a value if an object was woken

	deliveries atomic.Uint64
}

// A Service wakes objects at their times.
type Service interface {
	// WakeDue makes the service wake all objects whose time has come, and does not wait for that. It returns the first time of all objects, including
	// those that are being woken. shares has the share of the objects of each kind that the service has now.
	WakeDue(ctx context.Context) (first time.Time, shares map[string]float64)
}

// maxWakes is how often an object may be woken before a Clock that advances is set again.
const maxWakes = 1000

// New returns a clock that has the real time at first.
func New() *Clock {
	return &Clock{began: time.Now(), services: map[Service]bool{}, woken: map[string]int{}, changed: make(chan struct{}, 1)}
}

// Now returns the time of day. It has no monotonic reading: this would stop while the machine sleeps.
func (c *Clock) Now() time.Time {
	if c == nil {
		return time.Now().Round(0)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Round(0).Add(c.ahead)
}

// Began returns when New was called.
func (c *Clock) Began() time.Time { return c.began }

// Since returns Now, and the monotonic time since t, a result of time.Now. That includes all that Advance has skipped, but
// not what Set has.
func (c *Clock) Since(t time.Time) (now time.Time, passed time.Duration) {
	now = time.Now()
	if c == nil {
		return now.Round(0), now.Sub(t)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return now.Round(0).Add(c.ahead), now.Sub(t) + c.skipped
}

// lookEvery is how late a reminder may come after the clock was set, or after the machine has slept.
const lookEvery = 5 * time.Second

// Until returns how long to wait before looking at the clock again, if something has to be done at t. No timer runs until t: timers stop while the
// machine sleeps, and nobody tells them that the clock was set.
func (c *Clock) Until(t time.Time) time.Duration { return min(t.Sub(c.Now()), lookEvery) }

// Sleep waits for d of real time, and returns true. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Set sets the clock like that of a machine: nobody is told.
func (c *Clock) Set(t time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead = time.Until(t.Round(0))
}

// Serve makes Advance wait for a service, until the returned function is called.
func (c *Clock) Serve(s Service) (end func()) {
	if c == nil {
		return func() {}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.services[s] = true
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.services, s)
	}
}

// Woke tells c that an object was woken.
func (c *Clock) Woke(object string) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.woken[object]++
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// NoteDelivery tells c that a message between durable objects was delivered, which may have made room for another.
func (c *Clock) NoteDelivery() {
	if c != nil {
		c.deliveries.Add(1)
	}
}

// Deliveries counts the calls of NoteDelivery.
func (c *Clock) Deliveries() uint64 {
	if c == nil {
		return 0
	}
	return c.deliveries.Load()
}

// Advance moves the clock forward by d. It stops at each time at which objects have to be woken, and waits for them.
func (c *Clock) Advance(ctx context.Context, d time.Duration) error {
	c.advancing.Lock()
	defer c.advancing.Unlock()
	for end := c.Now().Add(d); ; {
		c.mu.Lock()
		clear(c.woken)
		c.mu.Unlock()
		next, err := c.settle(ctx)
		if err != nil {
			return err
		}
		isOver := next.After(end)
		if isOver {
			next = end
		}
		c.skipTo(next)
		if isOver {
			return nil
		}
	}
}

// skipTo lets the time until t pass.
func (c *Clock) skipTo(t time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if d := time.Until(t.Round(0)) - c.ahead; d > 0 {
		c.ahead, c.skipped = c.ahead+d, c.skipped+d
	}
}

// settle waits until all objects are woken whose time has come, and returns the next such time.
func (c *Clock) settle(ctx context.Context) (next time.Time, err error) {
	for {
		next, isComplete := c.next(ctx)
		if isComplete && next.After(c.Now()) {
			return next, nil
		}
		select {
		case <-c.changed:
		case <-time.After(50 * time.Millisecond): // Objects may move to another node.
		case <-ctx.Done():
			return next, ctx.Err()
		}
		c.mu.Lock()
		for object, times := range c.woken {
			if times >= maxWakes {
				err = fmt.Errorf("the object %s was woken %d times at once: does it use time.Now in place of saved.Now?", object, maxWakes)
			}
		}
		c.mu.Unlock()
		if err != nil {
			return next, err
		}
	}
}

// next returns the first time at which an object has to be woken. isComplete is false while some objects are at no node.
func (c *Clock) next(ctx context.Context) (next time.Time, isComplete bool) {
	c.mu.Lock()
	all := slices.Collect(maps.Keys(c.services))
	c.mu.Unlock()
	next = c.Now().AddDate(100, 0, 0)
	total := map[string]float64{}
	for _, s := range all {
		at, shares := s.WakeDue(ctx)
		if at.Before(next) {
			next = at
		}
		for kind, share := range shares {
			total[kind] += share
		}
	}
	for _, share := range total {
		if share != 1 {
			return next, false
		}
	}
	return next, true
}
