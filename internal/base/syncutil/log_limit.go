package syncutil

import (
	"sync"
	"time"
)

// A LogLimit keeps a frequent event from flooding the log. The zero value is ready for use.
type LogLimit struct {
	mu      sync.Mutex
	since   time.Time // when the current period began
	lines   int       // logged in that period
	skipped int       // since the last logged line
}

// Allow counts an event, and reports whether to log it, which it permits for a number of lines per period. It returns the
// line's attributes: attrs, and how many events were skipped since the previous line, if any.
func (l *LogLimit) Allow(lines int, period time.Duration, attrs ...any) (_ []any, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Sub(l.since) >= period {
		l.since, l.lines = now, 0
	}
	if l.lines >= lines {
		l.skipped++
		return nil, false
	}
	l.lines++
	if l.skipped > 0 {
		attrs = append(attrs, "earlier ones not logged", l.skipped)
		l.skipped = 0
	}
	return attrs, true
}
