package syncutil

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// The first attempt is silent, the second one fails, and the third one succeeds. What the first one returns after that is dropped.
func TestAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun [3]time.Duration
		var dropped []int
		start := time.Now()
		try := func(ctx context.Context, i int) (int, error) {
			begun[i] = time.Since(start)
			switch i {
			case 0:
				<-ctx.Done()
			case 1:
				return 0, errors.New("refused")
			}
			return i, nil
		}
		var got []int
		for r := range Attempts(t.Context(), 4, time.Second, try, func(i int) { dropped = append(dropped, i) }) {
			if got = append(got, r.Index); r.Err == nil {
				break
			}
		}
		if !slices.Equal(got, []int{1, 2}) || !slices.Equal(dropped, []int{0}) {
			t.Errorf("results of %v, dropped %v, want [1 2] and [0]", got, dropped)
		}
		if want := [3]time.Duration{0, time.Second, time.Second}; begun != want {
			t.Errorf("attempts began after %v, want %v", begun, want)
		}
	})
}

// No further attempt begins after the context has ended.
func TestCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	results := 0
	for r := range Attempts(ctx, 3, time.Hour, func(ctx context.Context, _ int) (int, error) { return 0, ctx.Err() }, func(int) {}) {
		if results++; !errors.Is(r.Err, context.Canceled) {
			t.Errorf("error = %v, want %v", r.Err, context.Canceled)
		}
	}
	if results != 1 {
		t.Errorf("%d results, want 1", results)
	}
}
