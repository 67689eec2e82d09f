package engine

import (
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// NewAlone returns an engine for objects that a program calls without a vat, as in a test. It has no sessions, keeps no goroutine,
// and need not be closed.
func NewAlone() *Engine {
	e := New(Config{Core: NewCore(session.Config{}), Logger: slog.Default()})
	e.isAlone = true
	e.Runners.End()
	e.Loop.Close()
	return e
}

// InBubble reports whether the goroutine runs in a synctest bubble. Nothing outside of a bubble may use its channels.
func InBubble() bool { return isFake(time.Now()) }

// isFake reports whether now comes from a bubble's clock, which has no monotonic reading. The date proves nothing: a
// device without a battery boots in 1970 or 2000.
func isFake(now time.Time) bool { return now == now.Round(0) }

// IsInBubble reports whether the vat was made in such a test.
func (e *Engine) IsInBubble() bool { return e.inBubble }

// Drop handles x at some later time. The garbage collector calls it from outside any synctest bubble. If the vat lives in a bubble, x
// waits for the next event, or for pollDropped.
func (e *Engine) Drop(x turns.Event) {
	if e.inBubble {
		e.Loop.Park(x)
	} else {
		e.Loop.Post(x)
	}
}

// pollDropped looks for the events of Drop from inside the bubble. The pauses grow, and end after some years, so that long
// sleeps stay cheap, and synctest still detects deadlocks. They vary, because the race detector of Go 1.26 can crash on
// timers that are due at once.
func (e *Engine) pollDropped() {
	if age := e.uptime(); age < 10*365*24*time.Hour && e.closed.Err() == nil {
		time.AfterFunc(max(time.Second, age/32)+rand.N(time.Millisecond), func() {
			e.Loop.Unpark()
			e.pollDropped()
		})
	}
}
