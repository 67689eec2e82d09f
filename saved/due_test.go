package saved_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// TestDue lets a message and a reminder fail across a restart and a crash, until they give up after an hour.
func TestDue(t *testing.T) {
	longtests.Slow(t)
	for _, how := range []string{"message", "reminder"} {
		atShelf(t, "shared", func(s *shelf) {
			s.as("keyed call", func(ctx context.Context) error {
				time.Sleep(time.Second)
				if due := Due(ctx); !due.Equal(Now(ctx)) {
					t.Errorf("an ordinary call has been due for %v", Now(ctx).Sub(due))
				}
				return nil
			})
			s.as(how, func(ctx context.Context) error {
				time.Sleep(time.Second / 2)
				return s.try(ctx, "b", func(ctx context.Context) error {
					if due := Due(ctx); !due.Equal(Now(ctx)) {
						t.Errorf("a call from a %s has been due for %v", how, Now(ctx).Sub(due))
					}
					return nil
				})
			})
			var dues []time.Time
			gaveUp, began := 0, time.Now()
			s.trigger(how, func(ctx context.Context) error {
				if dues = append(dues, Due(ctx)); Now(ctx).Sub(Due(ctx)) > time.Hour {
					gaveUp++
					return nil
				}
				return errors.New("the mail server is down")
			})
			s.sim.Advance(time.Minute)
			s.sim.Restart("host")
			s.sim.Advance(time.Minute)
			s.sim.Kill(s.sim.Node("host"))
			s.sim.Restart("host")
			s.sim.Advance(5 * time.Hour)
			if len(dues) < 10 || gaveUp != 1 || dues[0].Sub(began).Abs() > 100*time.Millisecond {
				t.Fatalf("a %s from %v has given up %d times after attempts that were due at %v", how, began, gaveUp, dues)
			}
			for i, due := range dues {
				if !due.Equal(dues[0]) {
					t.Errorf("attempt %d of a %s was due %v after the first", i, how, due.Sub(dues[0]))
				}
			}
		})
	}
}

// TestDueOfRepeatedReminder sets the next time before each failure. Every run gets its own time, however long the previous one
// has failed, and whether the time is recent or decades ago.
func TestDueOfRepeatedReminder(t *testing.T) {
	for _, period := range []time.Duration{10 * time.Second, 24 * time.Hour, 9 * 365 * 24 * time.Hour} {
		atShelf(t, "file", func(s *shelf) {
			first, attempts := time.Now().Add(-period), 0
			var runs []time.Duration
			s.in("a", func(ctx context.Context) error {
				s.run = func(ctx context.Context) error {
					if len(runs) < 1 {
						if err := Write(ctx, Reminder("run", Due(ctx).Add(period))); err != nil {
							return err
						}
					}
					if attempts++; attempts%6 != 0 {
						return errors.New("not yet")
					}
					runs = append(runs, Due(ctx).Sub(first).Round(time.Millisecond))
					return nil
				}
				return Write(ctx, Reminder("run", first))
			})
			s.sim.Advance(time.Hour)
			if len(runs) != 2 || runs[0] != 0 || runs[1] != period {
				t.Errorf("with the period %v, the runs were due after %v", period, runs)
			}
		})
	}
}

// TestRescheduledReminder moves a daily job while it is failing or running. The job sets its next time from Due, which must
// not undo that.
func TestRescheduledReminder(t *testing.T) {
	longtests.Slow(t)
	const h, day = time.Hour, 24 * time.Hour
	for name, c := range map[string]struct {
		isRunning bool
		to        time.Duration // after the first time; 0 cancels
		want      []time.Duration
	}{
		"to after the outage":    {false, 9 * h, []time.Duration{0, 9 * h, day + 9*h}},
		"to during the outage":   {false, h, []time.Duration{h, day + h}},
		"canceled in the outage": {false, 0, nil},
		"while it runs":          {true, 9 * h, []time.Duration{0, 9 * h, day + 9*h}},
		"canceled while it runs": {true, 0, []time.Duration{0}},
	} {
		t.Run(name, func(t *testing.T) {
			atShelf(t, "file", func(s *shelf) {
				first, moved := time.Now().Add(time.Second), make(chan struct{})
				var runs []time.Duration
				s.job = func(ctx context.Context) error {
					if c.isRunning {
						vat.Go(ctx)
						<-moved
					} else if Now(ctx).Sub(first) < 2*h {
						return errors.New("the mail server is down")
					}
					runs = append(runs, Due(ctx).Sub(first))
					return Write(ctx, Reminder("run", Due(ctx).Add(day)))
				}
				set := func(at time.Time) { s.write("a", Reminder("run", at)) }
				set(first)
				time.Sleep(10 * time.Second)
				if c.to == 0 {
					set(time.Time{})
				} else {
					set(first.Add(c.to))
				}
				close(moved)
				s.sim.Restart("host")
				s.sim.Advance(day + 12*h)
				if !slices.Equal(runs, c.want) {
					t.Errorf("the job ran for %v, want %v", runs, c.want)
				}
			})
		})
	}
}

// TestReminderOverridesOtherMethod has a job queue with one reminder. Its run doesn't use Due, so the time that it sets
// replaces the one that another method has set meanwhile.
func TestReminderOverridesOtherMethod(t *testing.T) {
	longtests.Slow(t)
	for name, to := range map[string]time.Duration{"postponed": 24 * time.Hour, "canceled": 0} {
		t.Run(name, func(t *testing.T) {
			atShelf(t, "file", func(s *shelf) {
				first, runs := time.Now().Add(time.Second), 0
				moved := make(chan struct{})
				s.job = func(ctx context.Context) error {
					if runs++; runs > 1 {
						return nil
					}
					vat.Go(ctx)
					<-moved
					return Write(ctx, Reminder("run", Now(ctx).Add(time.Minute)))
				}
				set := func(at time.Time) { s.write("a", Reminder("run", at)) }
				set(first)
				time.Sleep(10 * time.Second)
				if to == 0 {
					set(time.Time{})
				} else {
					set(first.Add(to))
				}
				close(moved)
				time.Sleep(2 * time.Minute)
				synctest.Wait()
				if runs != 2 {
					t.Errorf("the reminder has run %d times, want once more at the time that it set last", runs)
				}
			})
		})
	}
}

// TestReminderOverridesOpen lets the open function set a default time, which the reminder that caused the activation replaces.
func TestReminderOverridesOpen(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		runs := 0
		run := func(ctx context.Context) error {
			runs++
			return Write(ctx, Reminder("run", Now(ctx).Add(time.Hour)))
		}
		kind := Implement(diaries, walletapi.WalletMethods, func(ctx context.Context, _ walletapi.Funds) (walletapi.WalletServer, error) {
			return diary{run: &run}, Write(ctx, Reminder("run", Now(ctx).Add(24*time.Hour)))
		})
		sim.Deploy("host", func(ctx context.Context, node *vatwork.Node) error {
			_, err := Serve(ctx, node, ServeOptions{}, kind)
			return err
		})
		if err := diaries.At(sim.Node("host"), "a").Run(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			sim.Restart("host")
			sim.Advance(time.Hour + time.Second)
		}
		if runs != 4 {
			t.Errorf("a call and three hourly reminders have made %d runs", runs)
		}
	})
}
