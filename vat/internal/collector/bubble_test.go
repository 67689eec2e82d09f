package collector

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestInBubble tells a bubble from a real clock, whatever date either shows.
func TestInBubble(t *testing.T) {
	now := time.Now()
	for _, year := range []int{1970, 2000, now.Year()} {
		if clock := now.Add(time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC).Sub(now)); isFake(clock) {
			t.Errorf("a real clock in %d counts as a bubble", year)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(30 * 365 * 24 * time.Hour)
		if !InBubble() {
			t.Error("InBubble() = false in a bubble")
		}
	})
}
