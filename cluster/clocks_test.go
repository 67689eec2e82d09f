package cluster

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestPauseIsNoSkew checks that gossip delayed by a paused process causes no clock warning, but a slow clock does.
func TestPauseIsNoSkew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		n := &Node{cfg: &Config{Timing: Timing{StreamTimeout: 10 * time.Second}}, logger: slog.New(slog.NewTextHandler(&log, nil))}
		receive := func(age time.Duration) { n.compareClock(&clockReading{"bob", time.Now().Add(-age)}) }
		for range 2 {
			time.Sleep(5 * time.Minute)
			for age := 5 * time.Minute; age >= 0; age -= 5 * time.Second {
				receive(age)
			}
		}
		if log.Len() > 0 {
			t.Fatalf("after a pause, the log has:\n%s", &log)
		}
		for range 4 {
			time.Sleep(5 * time.Second)
			receive(time.Hour)
		}
		if !strings.Contains(log.String(), "member=bob ahead=-1h0m0s") {
			t.Errorf("the log has %q, want a warning about an hour", &log)
		}
	})
}
