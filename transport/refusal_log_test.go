package transport

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
)

// TestRefusalLog logs two messages more often than it may, for more than a minute.
func TestRefusalLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log fixture.Log
		l := refusalLog{logger: slog.New(slog.NewTextHandler(&log, nil))}
		for range refusalLines + 5 {
			l.log(slog.LevelInfo, "refused")
			l.log(slog.LevelDebug, "not enabled")
		}
		l.log(slog.LevelWarn, "another")
		time.Sleep(time.Minute)
		l.log(slog.LevelInfo, "refused")
		got := log.String()
		if lines := strings.Count(got, "msg=refused"); lines != refusalLines+1 {
			t.Errorf("%d lines, want %d in one minute and 1 in the next", lines, refusalLines)
		}
		for _, want := range []string{"msg=another", `msg=refused "earlier ones not logged"=5`} {
			if !strings.Contains(got, want) {
				t.Errorf("the log has no %q: %s", want, got)
			}
		}
	})
}
