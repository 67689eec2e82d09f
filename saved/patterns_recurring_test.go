package saved_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/userapi"
	"github.com/vatwork/vatwork/saved"
)

// docs/patterns.md quotes Schedule and OnReminder.

type digest struct {
	userapi.DigestState
	mail func(day time.Time) error
}

func (d *digest) Schedule(ctx context.Context, next int64) error {
	d.Next = next
	return saved.StartWrite(ctx, saved.Recipe(d.DigestState), saved.Reminder("daily", time.Unix(next, 0)))
}

func (d *digest) OnReminder(ctx context.Context, _ string) error {
	day := time.Unix(d.Next, 0).UTC()
	if saved.Now(ctx).Before(day) { // The job was moved, or this run is a repeat.
		return d.Schedule(ctx, d.Next)
	}
	if err := d.mail(day); err != nil && saved.Now(ctx).Sub(day) < 6*time.Hour {
		return err // After six hours of retries, it gives up on this day.
	}
	return d.Schedule(ctx, day.AddDate(0, 0, 1).Unix())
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
		s.must(func(ctx context.Context) error { return digests.At(s.front, "all").Schedule(ctx, first.Unix()) })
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

// TestRecurringJobIsMoved moves the job while it fails, in an outage of two hours. It keeps to its new schedule.
// TestLatestReminderCounts has the programs that rule out protecting the new time from the job's own write.
func TestRecurringJobIsMoved(t *testing.T) {
	const h, day = time.Hour, 24 * time.Hour
	for _, to := range []time.Duration{9 * h, h, -h} {
		var first time.Time
		var got []time.Duration
		isDown := true
		mail := func(day time.Time) error {
			if isDown {
				return errors.New("the mail server is down")
			}
			got = append(got, day.Sub(first))
			return nil
		}
		atSite(t, []string{"a"}, mail, func(s site) {
			first, got, isDown = time.Now().Truncate(time.Second), nil, true
			for _, at := range []time.Time{first, first.Add(to)} {
				s.must(func(ctx context.Context) error { return digests.At(s.front, "all").Schedule(ctx, at.Unix()) })
				s.sim.Advance(time.Minute)
			}
			s.sim.Advance(2 * h)
			isDown = false
			s.sim.Advance(day + 12*h)
			if want := []time.Duration{to, day + to}; !slices.Equal(got, want) {
				s.Errorf("moved by %v, the job ran for %v, want %v", to, got, want)
			}
		})
	}
}
