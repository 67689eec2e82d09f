package clock

import (
	"math"
	"slices"
	"testing"
	"time"
)

func TestBackoff(t *testing.T) {
	p := Backoff{First: 2, Max: 7, IsExact: true}
	got := []time.Duration{p.Next(), p.Next(), p.Next(), p.Next()}
	p.Reset()
	got = append(got, p.Next())
	p.Idle()
	if got, want := append(got, p.Next()), []time.Duration{2, 4, 7, 7, 2, 7}; !slices.Equal(got, want) {
		t.Errorf("pauses = %v, want %v", got, want)
	}
}

func TestBackoffAt(t *testing.T) {
	p := Backoff{First: 2, Max: 7, IsExact: true}
	got := []time.Duration{p.At(0), p.At(1), p.At(2), p.At(math.MaxInt), p.Next()}
	if want := []time.Duration{2, 4, 7, 7, 2}; !slices.Equal(got, want) {
		t.Errorf("pauses = %v, want %v", got, want)
	}
	if got := (Backoff{First: 3, Max: math.MaxInt64, IsExact: true}).At(100); got != math.MaxInt64 {
		t.Errorf("At(100) = %v, want the longest duration", got)
	}
}

func TestBackoffJitter(t *testing.T) {
	p, seen := Backoff{First: 4, Max: 4}, map[time.Duration]bool{}
	for range 1000 {
		seen[p.Next()] = true
	}
	if len(seen) != 3 || !seen[2] || !seen[4] {
		t.Errorf("pauses = %v, want 2 to 4", seen)
	}
}
