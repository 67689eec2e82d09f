package keyed

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/saved/database"
)

// TestTrimFails damages the feeds of three slots. Each round of trimming warns once, with the reason.
func TestTrimFails(t *testing.T) {
	db := open(t)
	for _, slot := range []string{"\x01", "\x02", "\x03"} {
		if err := db.Set(t.Context(), database.Entry{Key: slot + "broom", Value: []byte("damaged")}); err != nil {
			t.Fatal(err)
		}
	}
	running, _ := serve(t, db, time.Hour)
	var log bytes.Buffer
	trimming := &Service{Config: running.Config, slots: running.slots} // Nothing else writes to its log.
	trimming.Log = slog.New(slog.NewTextHandler(&log, nil))
	for round := 1; round <= 2; round++ {
		trimming.trimFeeds(t.Context())
		if strings.Count(log.String(), "old events are removed later") != round || !strings.Contains(log.String(), "lost the number") {
			t.Fatalf("after %d rounds, the log has %q, want one warning for each", round, &log)
		}
	}
}
