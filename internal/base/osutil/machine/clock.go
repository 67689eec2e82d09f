package machine

import (
	"log/slog"
	"time"
)

// SkewClock sets how far the wall clock of a logger's machine is ahead. It panics if the logger has no machine.
func SkewClock(log *slog.Logger, ahead time.Duration) { of(log).skew.Store(int64(ahead)) }

// Now returns the time on the wall clock of a logger's machine. Use it for timestamps that other machines compare.
func Now(log *slog.Logger) time.Time {
	if m := of(log); m != nil {
		return time.Now().Add(time.Duration(m.skew.Load()))
	}
	return time.Now()
}
