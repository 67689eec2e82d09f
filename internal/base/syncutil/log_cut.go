package syncutil

import (
	"context"
	"encoding"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"regexp"
	"strings"
)

const (
	maxLogText  = 4 << 10  // bytes of a text in Vatwork's own log records, apart from a stack trace; beyond: its middle is omitted
	maxLogTrace = 32 << 10 // bytes of a stack trace within such a text; beyond: its middle is omitted
)

// CutLong returns a logger that shortens long messages and values. Errors, panics, names and headers can all quote text that a
// caller has chosen, so the runtime logs only through such a logger. The attributes "stack" and "cycle" stay whole.
func CutLong(log *slog.Logger) *slog.Logger {
	if _, isCutting := log.Handler().(cutHandler); isCutting {
		return log
	}
	return slog.New(cutHandler{log.Handler()})
}

type cutHandler struct{ slog.Handler }

// Uncut lets package machine find its own handler.
func (h cutHandler) Uncut() slog.Handler { return h.Handler }

func (h cutHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return cutHandler{h.Handler.WithAttrs(attrs)}
}
func (h cutHandler) WithGroup(name string) slog.Handler { return cutHandler{h.Handler.WithGroup(name)} }

func (h cutHandler) Handle(ctx context.Context, r slog.Record) error {
	cut := slog.NewRecord(r.Time, r.Level, cutText(r.Message), r.PC)
	for a := range r.Attrs {
		if isText(a.Value) && a.Key != "stack" && a.Key != "cycle" {
			// A value that is short enough keeps its type, which the program's handler may depend on.
			if text := a.Value.String(); len(text) > maxLogText {
				a.Value = slog.StringValue(cutText(text))
			}
		}
		cut.AddAttrs(a)
	}
	return h.Handler.Handle(ctx, cut)
}

// isText reports whether all handlers log v as its String. For other values, that can have fields which their own encoding hides.
func isText(v slog.Value) bool {
	switch x := v.Any().(type) {
	case slog.LogValuer, json.Marshaler, encoding.TextMarshaler:
		return false
	case error:
		return true
	default:
		return reflect.ValueOf(x).Kind() == reflect.String
	}
}

var stackHeader = regexp.MustCompile(`(?m)^goroutine \d+ \[`)

// cutText shortens text. A stack trace at its end gets room of its own.
func cutText(text string) string {
	if len(text) <= maxLogText {
		return text
	}
	end := text[max(len(text)-2*maxLogTrace, 0):]
	if at := stackHeader.FindStringIndex(end); at != nil {
		trace := end[at[0]:]
		return omitMiddle(text[:len(text)-len(trace)], maxLogText) + omitMiddle(trace, maxLogTrace)
	}
	return omitMiddle(text, maxLogText)
}

// omitMiddle returns at most limit bytes of text. It keeps the end, where a wrapped error has its cause.
func omitMiddle(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	const noteBytes = 64
	head, tail := text[:limit*3/4-noteBytes], text[len(text)-limit/4:]
	return fmt.Sprintf("%s… (%d bytes omitted) …%s", strings.ToValidUTF8(head, ""), len(text)-len(head)-len(tail), strings.ToValidUTF8(tail, ""))
}
