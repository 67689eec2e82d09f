package node

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/nodetest"
)

// skewLog keeps the lines about clocks.
type skewLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *skewLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if strings.Contains(string(line), "clock differs") {
		l.lines = append(l.lines, string(line))
	}
	return len(line), nil
}

// TestSkewedClockIsLogged sets a member's clock ahead by a little, which is tolerated, and then by an hour.
func TestSkewedClockIsLogged(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		var log skewLog
		sim.Start("right", func(c *vatwork.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		wrong := sim.Start("wrong")
		for _, ahead := range []time.Duration{30 * time.Second, time.Hour} {
			machine.SkewClock(wrong.Vat().Logger(), ahead)
			time.Sleep(70 * time.Second)
		}
		log.mu.Lock()
		defer log.mu.Unlock()
		if len(log.lines) != 1 || !strings.Contains(log.lines[0], "member=wrong ahead=1h0m0s") {
			t.Errorf("the log has %q, want one warning about an hour", log.lines)
		}
	})
}
