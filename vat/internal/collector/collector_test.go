package collector

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestCollections counts the collections that follow new references: at once, and later.
func TestCollections(t *testing.T) {
	for name, test := range map[string]struct {
		references          int64
		offBefore, offAfter bool
		atOnce, inAll       int64
	}{
		"few":                  {references: 100, inAll: 1},
		"many":                 {references: alwaysHeld + 1, atOnce: 1, inAll: 2},
		"switched off":         {references: alwaysHeld + 1, offBefore: true, offAfter: true},
		"off while one is due": {references: 100, offAfter: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var runs atomic.Int64
			c := &collector{gc: func() { runs.Add(1) }, cpu: collectionTime, delay: time.Second}
			c.isOff.Store(test.offBefore)
			for range test.references {
				c.held.Add(1)
				c.schedule()
			}
			synctest.Wait()
			atOnce := runs.Load() / 2
			c.isOff.Store(test.offAfter)
			time.Sleep(time.Hour)
			if inAll := runs.Load() / 2; atOnce != test.atOnce || inAll != test.inAll {
				t.Errorf("%s: %d collections at once and %d in all, want %d and %d", name, atOnce, inAll, test.atOnce, test.inAll)
			}
		})
	}
}

// TestPauseFollowsCPUTime has collections that take no time, but a second of CPU time.
func TestPauseFollowsCPUTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int64
		c := &collector{gc: func() { runs.Add(1) }, cpu: func() time.Duration { return time.Duration(runs.Load()) * time.Second }, share: 100}
		for range 300 {
			c.schedule()
			time.Sleep(time.Second)
		}
		if n := runs.Load(); n != 4 {
			t.Errorf("%d collections in 300 s, want two pairs", n)
		}
	})
}
