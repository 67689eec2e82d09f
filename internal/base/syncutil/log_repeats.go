package syncutil

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Bounds of what LimitRepeats logs.
const (
	repeatLines  = 2 // for each cause and period
	repeatPeriod = 10 * time.Second
	maxErrors    = 8  // causes with the text of their error
	maxCauses    = 32 // causes with the source lines of their stack
)

// LimitRepeats returns a logger that reports each cause a few times, with a count of its other events. A cause is a record's
// message with its attributes "method", and "err", "panic" or "cycle", and the source lines in "stack". If many errors differ, as
// with a key in their text, the rest count by their method and source lines. If many of those differ, too, they count by their
// method alone. Use it for every event that a caller can cause at will. Messages must be constants. The logger also
// cuts long values, like that of CutLong.
func LimitRepeats(log *slog.Logger) *slog.Logger {
	h := log.Handler()
	if cutting, ok := h.(cutHandler); ok {
		h = cutting.Handler
	}
	return CutLong(slog.New(repeatHandler{h, &causes{byKey: map[cause]*repeats{}}}))
}

type repeatHandler struct {
	slog.Handler
	causes *causes
}

type cause struct{ message, method, err, lines string }

type repeats struct {
	LogLimit
	last time.Time
}

type causes struct {
	mu    sync.Mutex
	byKey map[cause]*repeats
}

func (h repeatHandler) Handle(ctx context.Context, r slog.Record) error {
	key := cause{message: r.Message}
	for a := range r.Attrs {
		switch a.Key {
		case "method":
			key.method = a.Value.String()
		case "err", "panic", "cycle":
			key.err = a.Value.String()
		case "stack":
			key.lines = sourceLines(a.Value.String())
		}
	}
	count, isAllowed := h.causes.limitOf(key).Allow(repeatLines, repeatPeriod)
	if !isAllowed {
		if counter, ok := h.Handler.(interface{ Skipped(slog.Record) }); ok { // A simulation counts all panics.
			counter.Skipped(r)
		}
		return nil
	}
	r = r.Clone()
	r.Add(count...)
	return h.Handler.Handle(ctx, r)
}

// sourceLines returns the set of files and lines in a stack trace. It omits what differs between two panics of one bug: arguments,
// goroutine IDs and the depth of a recursion.
func sourceLines(stack string) string {
	var lines []string
	for line := range strings.Lines(stack) {
		if line[0] == '\t' {
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return strings.Join(slices.Compact(lines), "")
}

func (c *causes) limitOf(key cause) *LogLimit {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.byKey[key] == nil && len(c.byKey) >= maxErrors {
		maps.DeleteFunc(c.byKey, func(_ cause, r *repeats) bool { return now.Sub(r.last) > time.Minute })
		if len(c.byKey) >= maxErrors {
			key.err = ""
		}
		if c.byKey[key] == nil && len(c.byKey) >= maxCauses {
			key.lines = ""
		}
	}
	r := c.byKey[key]
	if r == nil {
		r = new(repeats)
		c.byKey[key] = r
	}
	r.last = now
	return &r.LogLimit
}
