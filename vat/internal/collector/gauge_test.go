package collector

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Garbage arrives a thousand times faster than a collection can remove it, and still never fills the table.
func TestGaugeOutlastsSlowCollection(t *testing.T) {
	const limit = 1000
	for _, live := range []int64{0, 900} {
		synctest.Test(t, func(t *testing.T) {
			var garbage atomic.Int64
			c := &collector{gc: func() {
				found := garbage.Load()
				time.Sleep(time.Second)
				garbage.Add(-found)
			}}
			var g Gauge
			for range 10 * limit {
				entries := int(live + garbage.Add(1))
				if entries >= limit {
					t.Errorf("garbage has filled a table with %d live entries", live)
					break
				}
				g.check(c, entries, limit)
				time.Sleep(time.Microsecond)
			}
			time.Sleep(time.Minute)
		})
	}
}

// A table that fills with live entries costs a few collections, and one that stays as it is costs none.
func TestGaugeCollectsRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 17
		var runs atomic.Int64
		c := &collector{gc: func() { runs.Add(1) }}
		var g Gauge
		for i := range 2 * limit {
			g.check(c, min(i, limit), limit)
		}
		synctest.Wait()
		if n := runs.Load() / 2; n == 0 || n > 8 {
			t.Errorf("%d collections, want 1 to 8", n)
		}
	})
}
