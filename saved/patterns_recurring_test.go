package saved_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/userapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
)

// docs/patterns.md quotes Schedule, Cancel and OnReminder.

type digest struct {
	userapi.DigestState
	mail func(day time.Time) error
}

func (d *digest) Schedule(ctx context.Context, next int64) error {
	d.Next = next
	return saved.StartWrite(ctx, saved.Recipe(d.DigestState), saved.Reminder("daily", time.Unix(next, 0)))
}

func (d *digest) Cancel(ctx context.Context) error {
	d.Next = -1
	return saved.StartWrite(ctx, saved.Recipe(d.DigestState), saved.Reminder("daily", time.Time{}))
}

func (d *digest) OnReminder(ctx context.Context, _ string) error {
	day := time.Unix(d.Next, 0).UTC()
	switch {
	case d.Next < 0: // The job was canceled.
		return nil
	case d.Next == 0: // The reminder was set before the state had this field.
		day = saved.Due(ctx).UTC()
	case saved.Now(ctx).Before(day): // The job was moved, or this run is a repeat.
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
	longtests.Extra(t)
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

// TestRecurringJobWithoutState takes over a reminder that an earlier version of the program has set without storing its time.
func TestRecurringJobWithoutState(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		first := time.Now().Add(time.Hour).Truncate(time.Second)
		var days []float64
		d := &digest{mail: func(day time.Time) error {
			days = append(days, day.Sub(first).Hours()/24)
			return nil
		}}
		kind := saved.Implement(digests, userapi.DigestMethods, func(context.Context, userapi.DigestState) (userapi.DigestServer, error) {
			return statelessDigest{d}, nil
		})
		node := sim.Start("a")
		if _, err := saved.Serve(t.Context(), node, saved.ServeOptions{}, kind); err != nil {
			t.Fatal(err)
		}
		if err := digests.At(node, "all").Schedule(t.Context(), first.Unix()); err != nil {
			t.Fatal(err)
		}
		sim.Advance(72 * time.Hour)
		if want := []float64{0, 1, 2}; !slices.Equal(days, want) {
			t.Errorf("the digests are for the days %v, want %v", days, want)
		}
	})
}

type statelessDigest struct{ *digest }

func (statelessDigest) Schedule(ctx context.Context, next int64) error {
	return saved.StartWrite(ctx, saved.Reminder("daily", time.Unix(next, 0)))
}

// TestRecurringJobIsCanceled cancels the job during an attempt, and schedules it again two days later.
func TestRecurringJobIsCanceled(t *testing.T) {
	for _, result := range []error{nil, errors.New("the mail server is down")} {
		var attempts atomic.Int32
		mail := func(time.Time) error {
			attempts.Add(1)
			time.Sleep(2 * time.Second)
			return result
		}
		atSite(t, []string{"a"}, mail, func(s site) {
			job := digests.At(s.front, "all")
			for range 2 {
				s.must(func(ctx context.Context) error { return job.Schedule(ctx, time.Now().Unix()) })
				time.Sleep(time.Second)
				s.must(job.Cancel)
				s.sim.Advance(48 * time.Hour)
				if n := attempts.Swap(0); n != 1 {
					s.Errorf("with the result %v, the job has made %d attempts, want 1", result, n)
				}
			}
		})
	}
}
