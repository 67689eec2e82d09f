package engine

import (
	"log/slog"
	"time"

	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// NewAlone returns an engine for objects that a program calls without a vat, as in a test. It has no sessions, keeps no goroutine,
// and need not be closed.
func NewAlone() *Engine {
	e := New(Config{Core: NewCore(session.Config{}), Logger: slog.Default()})
	e.Runners.End()
	e.Loop.Close()
	return e
}

// InBubble reports whether the goroutine belongs to a test of package synctest, whose clock begins with the year 2000. Nothing outside of
// such a test may use its channels.
func InBubble() bool { return time.Now().Year() < 2010 }

// IsInBubble reports whether the vat was made in such a test.
func (e *Engine) IsInBubble() bool { return e.inBubble }

// Drop handles x at some later time. The garbage collector calls it from outside any synctest bubble. If the vat lives in a bubble, x
// waits for the next event.
func (e *Engine) Drop(x turns.Event) {
	if e.inBubble {
		e.Loop.Park(x)
	} else {
		e.Loop.Post(x)
	}
}
