package saved_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/saved"
)

// docs/patterns.md quotes OnReminder.

type digest struct{ mail func(day time.Time) error }

func (digest) Start(ctx context.Context, first int64) error {
	return saved.StartWrite(ctx, saved.Reminder("daily", time.Unix(first, 0)))
}

func (d digest) OnReminder(ctx context.Context, name string) error {
	day := saved.Due(ctx)
	if err := d.mail(day); err != nil && saved.Now(ctx).Sub(day) < 6*time.Hour {
		return err // After six hours of retries, it gives up on this day.
	}
	return saved.StartWrite(ctx, saved.Reminder(name, day.UTC().AddDate(0, 0, 1)))
}

// TestRecurringJob keeps its time of day despite retries, gives up on day 2, and catches up after an outage from day 4 to day 6.
func TestRecurringJob(t *testing.T) {
	var first time.Time
	var days []string
	attempts := 0
	mail := func(day time.Time) error {
		number := day.Sub(first).Hours() / 24
		if attempts++; number == 2 || number < 2 && attempts%5 != 0 {
			return errors.New("the mail server is down")
		}
		days = append(days, fmt.Sprint(number))
		return nil
	}
	atSite(t, []string{"a"}, mail, func(s site) {
		first, days, attempts = time.Now().Add(time.Hour).Truncate(time.Second), nil, 0
		s.must(func(ctx context.Context) error { return digests.At(s.front, "all").Start(ctx, first.Unix()) })
		s.sim.Advance(4 * 24 * time.Hour)
		s.sim.Kill(s.sim.Node("a"))
		time.Sleep(time.Second)
		s.sim.Advance(3 * 24 * time.Hour)
		s.sim.Restart("a")
		s.sim.Advance(24 * time.Hour)
		if want := []string{"0", "1", "3", "4", "5", "6", "7"}; !slices.Equal(days, want) {
			s.Errorf("the digests are for the days %v, want %v", days, want)
		}
	})
}
