package messages

import (
	"math/rand/v2"
	"testing"
)

// TestIntervals compares random unions with a plain set. Intervals that touch must merge, or the stored form would grow.
func TestIntervals(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var s intervals
		want := map[uint64]bool{}
		for range 20 {
			first := 1 + random.Uint64N(50)
			last := first + random.Uint64N(5)
			s = s.with(first, last)
			runs := 0
			for n := uint64(1); n < 60; n++ {
				want[n] = want[n] || first <= n && n <= last
				if want[n] && !want[n-1] {
					runs++
				}
				if s.contains(n) != want[n] {
					t.Fatalf("%x contains %d: %v", s, n, !want[n])
				}
			}
			if s.count() != runs {
				t.Fatalf("%x has %d intervals, want %d", s, s.count(), runs)
			}
		}
	}
}
