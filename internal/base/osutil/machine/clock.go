package machine

import (
	"log/slog"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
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

// A drift makes a machine's stamps run faster than the true time by a fraction, which may be negative.
type drift struct {
	from     time.Duration
	fraction float64
}

// DriftClock makes the stamps of a logger's machine drift from now on. Call it once. It panics if the logger has no machine.
func DriftClock(log *slog.Logger, fraction float64) {
	of(log).drift.Store(&drift{clock.Stamp(), fraction})
}

// Stamps returns clock.Stamp for a logger's machine.
func Stamps(log *slog.Logger) func() time.Duration {
	m := of(log)
	if m == nil {
		return clock.Stamp
	}
	return func() time.Duration {
		now := clock.Stamp()
		if d := m.drift.Load(); d != nil {
			now += time.Duration(d.fraction * float64(now-d.from))
		}
		return now
	}
}
