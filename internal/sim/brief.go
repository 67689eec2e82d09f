package sim

import (
	"context"
	"log/slog"
	"regexp"
	"runtime"
	"strings"
)

// A brief timeline has the faults, the program's own log, and the first line of each kind of trouble after each fault.

// maxTroubles is how many kinds of trouble a brief timeline shows between two faults.
const maxTroubles = 20

// SetBrief makes the timeline brief.
func (w *World) SetBrief() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.troubles = map[string]bool{}
}

// Omitted returns how many lines a brief timeline has left out.
func (w *World) Omitted() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.omitted
}

// varying matches what differs among the errors of one kind: quoted texts, and words with digits or slashes.
var varying = regexp.MustCompile(`"[^"]*"|\S*[0-9/]\S*`)

// Shows reports whether the timeline takes a line about some trouble, or about a routine event if kind is "". Troubles
// of one kind count as the same unless their errors, which may be "", differ in more than names and numbers.
func (w *World) Shows(kind, err string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.troubles == nil {
		return true
	}
	kind += varying.ReplaceAllString(err, "*")
	if kind == "" || w.troubles[kind] || len(w.troubles) == maxTroubles {
		w.omitted++
		return false
	}
	w.troubles[kind] = true
	return true
}

// A briefHandler applies World.Shows to Vatwork's own log.
type briefHandler struct {
	slog.Handler
	world *World
}

func (h briefHandler) Handle(ctx context.Context, r slog.Record) error {
	kind, err := "", ""
	if r.Level >= slog.LevelWarn {
		kind = r.Message
		r.Attrs(func(a slog.Attr) bool {
			if a.Key == "err" || a.Key == "panic" {
				err = a.Value.String()
			}
			return true
		})
	}
	if isFromRuntime(r) && !h.world.Shows(kind, err) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h briefHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return briefHandler{h.Handler.WithAttrs(attrs), h.world}
}

func (h briefHandler) WithGroup(name string) slog.Handler {
	return briefHandler{h.Handler.WithGroup(name), h.world}
}

// isFromRuntime reports whether Vatwork has logged a record, and not the program under test.
func isFromRuntime(r slog.Record) bool {
	frame, _ := runtime.CallersFrames([]uintptr{r.PC}).Next()
	path, isOurs := strings.CutPrefix(frame.Function, "github.com/vatwork/vatwork")
	return isOurs && !strings.HasPrefix(path, "/examples/") && !strings.HasSuffix(frame.File, "_test.go")
}
