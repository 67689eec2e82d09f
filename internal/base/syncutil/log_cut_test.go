package syncutil

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
)

func TestCutLongKeepsFieldsHidden(t *testing.T) {
	type request struct {
		Password string `json:"-"`
		Body     string
	}
	var out strings.Builder
	long := strings.Repeat("x", 2*maxLogText)
	CutLong(slog.New(slog.NewJSONHandler(&out, nil))).Error("failed", "panic", request{"secret", long}, "err", errors.New(long), "name", long)
	if got := strings.ReplaceAll(out.String(), "x", ""); strings.Contains(got, "secret") || strings.Count(got, "bytes omitted") != 2 {
		t.Errorf("the log has %s, want two cut texts and no password", got)
	}
}
