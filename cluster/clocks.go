package cluster

import (
	"maps"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
)

// maxSkew is how far two members' clocks may differ without a warning. It is well above the time that an exchange may take.
const maxSkew = time.Minute

// A clockReading is a member's time of day when it sent a full exchange.
type clockReading struct {
	name string
	at   time.Time
}

func (n *Node) wallClock() time.Time { return machine.Now(n.cfg.machine) }

// compareClock logs a member whose clock differs widely from this node's. The difference is rounded, so that the next
// warning counts as a repetition.
func (n *Node) compareClock(other *clockReading) {
	ahead, exchange := other.at.Sub(n.wallClock()), n.cfg.Timing.StreamTimeout
	switch {
	case ahead.Abs() <= max(maxSkew, 2*exchange):
		n.lags.forget(other.name)
	case ahead > 0 || n.lags.confirm(other.name, -ahead, exchange):
		n.logger.Warn("cluster: a member's clock differs from this node's: synchronize both, or reminders and expiries come at the wrong time",
			"member", other.name, "ahead", ahead.Round(time.Minute))
	}
}

// clockLags remembers the members whose clocks seem to be behind. One reading doesn't prove that, because it may have waited in
// a socket while either process was paused.
type clockLags struct {
	mu     sync.Mutex
	byName map[string]clockLag
}

type clockLag struct {
	behind time.Duration
	since  time.Time
}

// keepLags bounds how long clockLags remembers a member, which may have left.
const keepLags = time.Hour

// confirm records a reading, and reports whether an earlier exchange showed the same lag. exchange is the longest that one takes.
func (l *clockLags) confirm(name string, behind, exchange time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if first, ok := l.byName[name]; ok && (behind-first.behind).Abs() <= exchange {
		return time.Since(first.since) > exchange
	}
	if l.byName == nil {
		l.byName = map[string]clockLag{}
	}
	maps.DeleteFunc(l.byName, func(_ string, lag clockLag) bool { return time.Since(lag.since) > keepLags })
	l.byName[name] = clockLag{behind, time.Now()}
	return false
}

func (l *clockLags) forget(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byName, name)
}
