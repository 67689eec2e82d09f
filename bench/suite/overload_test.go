package suite

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// TestOffer keeps up its rate although calls are slow, and counts only those that succeed in time.
func TestOffer(t *testing.T) {
	for _, c := range []struct {
		takes time.Duration
		err   error
		want  float64
	}{
		{overloadTimeout / 2, nil, 1000},
		{overloadTimeout * 2, nil, 0},
		{0, errors.New("refused"), 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			op := func(context.Context) error { time.Sleep(c.takes); return c.err }
			row := summarizeOffered(Row{}, []round{offer(t.Context(), op, 1000, 2*time.Second, 5*time.Second)})
			if row.Rate != c.want {
				t.Errorf("calls that take %v and return %v: %.0f a second, want %.0f", c.takes, c.err, row.Rate, c.want)
			}
		})
	}
}
