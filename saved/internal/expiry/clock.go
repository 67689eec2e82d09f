package expiry

import (
	"log/slog"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
)

const (
	Settle = 10 * time.Minute // how long a new setting of the wall clock has to last before it counts

	tolerance  = time.Second // Smaller steps are no jumps.
	loggedJump = time.Minute
)

// A Clock decides how far the time of day can be trusted. All methods may be called from any goroutine.
//
// It identifies a setting of the wall clock by its origin: the time of day minus the monotonic time since began.
type Clock struct {
	source *clock.Clock
	began  time.Time
	wait   time.Duration
	log    *slog.Logger

	mu        sync.Mutex    // guards the fields below
	trusted   time.Time     // the last origin that has settled, or zero
	candidate time.Time     // the next one
	since     time.Duration // No reading after this has been behind candidate.
	last      time.Time     // the origin of the last reading
}

// NewClock returns a Clock for data that is kept for a retention. Nothing waits for longer than that, because by then all
// that was stored before a jump has expired anyway. log gets the jumps, and may be nil.
func NewClock(source *clock.Clock, retention time.Duration, log *slog.Logger) *Clock {
	c := &Clock{source: source, began: time.Now(), wait: min(retention, Settle), log: log}
	if source != nil { // A test's clock outlasts its nodes, so it has seen their downtime.
		c.began = source.Began()
		c.trusted = c.began.Round(0)
	}
	c.Read()
	return c
}

// A Reading has the time of day, and the bounds of the true time. They are equal unless the clock has jumped lately.
type Reading struct {
	Now      time.Time
	Earliest time.Time // Delete only what has expired by then.
	Latest   time.Time // Count the retention of new data from then.
}

// Read reads the clock.
func (c *Clock) Read() Reading {
	c.mu.Lock()
	now, running := c.source.Since(c.began)
	origin := now.Add(-running)
	jump := origin.Sub(c.last)
	if c.last.IsZero() {
		jump = 0
	}
	c.observeLocked(origin, running)
	trusted := c.trusted
	c.mu.Unlock()
	if c.log != nil && jump.Abs() >= loggedJump {
		c.log.Warn("the clock has jumped, or the machine was suspended: stored data expires by the new time once that has lasted",
			"by", jump.Round(time.Second), "wait", c.wait)
	}

	r := Reading{now, now, now}
	switch {
	case trusted.IsZero():
		r.Earliest = time.Unix(0, 0)
	case isAhead(origin, trusted):
		r.Earliest = trusted.Add(running)
	case isAhead(trusted, origin):
		r.Latest = trusted.Add(running)
	}
	return r
}

func isAhead(a, b time.Time) bool { return a.Sub(b) > tolerance }

func (c *Clock) observeLocked(origin time.Time, running time.Duration) {
	// A further jump ahead doesn't restart the wait for an earlier one, or a laptop that sleeps often would never settle.
	isPending := isAhead(c.candidate, c.trusted)
	switch {
	case c.last.IsZero(), isAhead(c.candidate, origin), isAhead(origin, c.candidate) && !isPending:
		c.candidate, c.since = origin, running
	case running-c.since >= c.wait:
		if c.trusted = origin; isAhead(origin, c.candidate) {
			c.trusted = c.candidate
		}
		c.candidate, c.since = origin, running
	}
	c.last = origin
}
