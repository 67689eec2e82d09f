//go:build unix

package saved_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/vat"
)

// TestReminderWritesOnce loses the reply to a reminder's commit. Its fee is charged once all the same.
func TestReminderWritesOnce(t *testing.T) {
	atDepots(t, func(d *depot) {
		fee := d.script(func(ctx context.Context, p *purse) error { return p.add(ctx, 1) })
		wake := make(chan struct{})
		for key, charge := range map[string]script{
			"one write": func(ctx context.Context, p *purse) error { return p.add(ctx, 1) },
			"two writes and a read": func(ctx context.Context, p *purse) error {
				err := p.add(ctx, 1)
				_, readErr := Get(ctx, "missing")
				return cmp.Or(err, readErr, StartWrite(ctx, EmitBytes([]byte("charged"))))
			},
			"next run": func(ctx context.Context, p *purse) error {
				rem, _ := activation.ReminderOf(ctx)
				return p.add(ctx, 1, Reminder(rem.Name, Now(ctx).Add(time.Hour)))
			},
			"message": func(ctx context.Context, p *purse) error {
				return StartWrite(ctx, Send(func(ctx context.Context) error { return purses.At(Node(ctx), Key(ctx)).Run(ctx, fee) }))
			},
			"Write": func(ctx context.Context, p *purse) error {
				p.Cents++
				return Write(ctx, Recipe(p.Funds))
			},
			"only another reminder": func(ctx context.Context, _ *purse) error { return StartWrite(ctx, Reminder(fee, Now(ctx))) },
			"slow": func(ctx context.Context, p *purse) error {
				defer time.Sleep(50 * time.Millisecond)
				return p.add(ctx, 1)
			},
			"with a subscriber": func(ctx context.Context, p *purse) error {
				defer time.Sleep(time.Millisecond)
				defer close(wake)
				return p.add(ctx, 1)
			},
		} {
			var runs atomic.Int32
			d.remind(key, func(ctx context.Context, p *purse) error {
				if runs.Add(1) > 1 {
					return p.add(ctx, 100)
				}
				d.loseReplies()
				return charge(ctx, p)
			})
			if key == "with a subscriber" {
				go d.try(key, func(ctx context.Context, _ *purse) error { vat.Go(ctx); <-wake; return Sync(ctx) })
			}
			time.Sleep(8 * time.Second)
			d.wantCents(key, 1)
		}
	}, "shared")
}

// TestReminderAfterFailedCommit refuses the commit with the reminder's end. The reminder then runs again.
func TestReminderAfterFailedCommit(t *testing.T) {
	atDepots(t, func(d *depot) {
		var runs atomic.Int32
		d.remind("a", func(ctx context.Context, p *purse) error {
			if runs.Add(1) == 1 {
				d.refuseWrites()
			}
			return p.add(ctx, 1)
		})
		time.Sleep(8 * time.Second)
		if d.wantCents("a", 1); runs.Load() != 2 {
			d.Errorf("the reminder has run %d times, want 2", runs.Load())
		}
	}, "shared")
}

// TestReminderGoesOnAfterItsWrite books a fee, and then does something else in its first attempt. The fee is booked once.
func TestReminderGoesOnAfterItsWrite(t *testing.T) {
	atDepots(t, func(d *depot) {
		isRefused := func(err error) error {
			fixture.WantError(d.T, err, "the method can't handle a reminder")
			return nil
		}
		for key, then := range map[string]script{
			"error": func(context.Context, *purse) error { return errors.New("the mail server is down") },
			"panic": func(context.Context, *purse) error { panic("the mail server is down") },
			"call":  func(ctx context.Context, _ *purse) error { _, err := d.at("mailer").Read(ctx); return isRefused(err) },
			"Sync":  func(ctx context.Context, _ *purse) error { return isRefused(Sync(ctx)) },
			"slow":  func(context.Context, *purse) error { time.Sleep(11 * time.Second); return nil },
			"slow error beside a call": func(ctx context.Context, _ *purse) error {
				vat.Go(ctx)
				go d.at(Key(ctx)).Read(d.Context())
				time.Sleep(3 * time.Second)
				return errAuditDown
			},
		} {
			for _, schedulesFirst := range []bool{false, true} {
				key, runs := fmt.Sprint(key, schedulesFirst), 0
				d.remind(key, func(ctx context.Context, p *purse) error {
					if rem, _ := activation.ReminderOf(ctx); schedulesFirst {
						d.check(StartWrite(ctx, Reminder(rem.Name, Now(ctx).Add(time.Hour))))
					}
					p.Cents++
					if err := Write(ctx, Recipe(p.Funds)); err != nil {
						return err
					}
					if runs++; runs > 1 {
						return nil
					}
					return then(ctx, p)
				})
				time.Sleep(15 * time.Second)
				if d.wantCents(key, 1); runs != 2 {
					d.Errorf("%s: the reminder has run %d times, want 2", key, runs)
				}
			}
		}
	}, "file")
}

// TestReminderSchedulesFirst sets reminders, and goes on. That write commits, whatever follows.
func TestReminderSchedulesFirst(t *testing.T) {
	atDepots(t, func(d *depot) {
		fee := d.script(addOne)
		for key, then := range map[string]script{
			"call":  func(ctx context.Context, _ *purse) error { _, err := d.at("mailer").Read(ctx); return err },
			"error": func(context.Context, *purse) error { return errors.New("the mail server is down") },
			"slow":  func(ctx context.Context, _ *purse) error { vat.Go(ctx); time.Sleep(12 * time.Second); return nil },
		} {
			runs := 0
			d.remind(key, func(ctx context.Context, p *purse) error {
				if runs++; runs > 1 {
					return nil
				}
				return cmp.Or(StartWrite(ctx, Reminder(fee, Now(ctx).Add(2*time.Second))), then(ctx, p))
			})
			time.Sleep(4 * time.Second)
			d.wantCents(key, 1)
		}
		time.Sleep(12 * time.Second)
	}, "file")
}

// TestMovedReminder moves a reminder that is due, but hasn't begun, by five seconds. It fires only then.
func TestMovedReminder(t *testing.T) {
	atDepots(t, func(d *depot) {
		moveTo := func(name string, after ...time.Duration) script {
			return func(ctx context.Context, p *purse) (err error) {
				for _, x := range after {
					err = cmp.Or(err, p.add(ctx, 0, Reminder(name, Now(ctx).Add(x))))
				}
				return err
			}
		}
		late := func(f script) script { // The reminder comes due while it runs.
			return func(ctx context.Context, p *purse) error { time.Sleep(1100 * time.Millisecond); return f(ctx, p) }
		}
		const later = 5 * time.Second
		for key, move := range map[string]func(key, name string){
			"call":  func(key, name string) { d.in(key, late(moveTo(name, later))) },
			"twice": func(key, name string) { d.in(key, late(moveTo(name, 0, later))) },
			"held": func(key, name string) {
				d.check(d.at(key).Run(vat.WithIdempotencyKey(d.Context(), "1"), d.script(late(func(ctx context.Context, p *purse) error {
					defer time.Sleep(100 * time.Millisecond)
					defer vat.Go(ctx)
					return moveTo(name, later)(ctx, p)
				}))))
			},
			"open function": func(key, name string) { // It sets the reminder, too, while its call waits.
				_ = d.try(key, func(context.Context, *purse) error { panic("reload") })
				d.onOpen.Store(new(late(moveTo(name, time.Hour))))
				defer d.onOpen.Store(nil)
				d.in(key, moveTo(name, later))
			},
			"failed open function": func(key, name string) {
				_ = d.try(key, func(context.Context, *purse) error { panic("reload") })
				d.onOpen.Store(new(script(func(context.Context, *purse) error { return errors.New("not configured") })))
				time.Sleep(2100 * time.Millisecond)
				d.onOpen.Store(nil)
				d.in(key, moveTo(name, later))
			},
		} {
			move(key, d.remind(key, func(ctx context.Context, p *purse) error { return p.add(ctx, 1) }))
			time.Sleep(later - time.Second)
			d.wantCents(key, 0)
			time.Sleep(2 * time.Second)
			d.wantCents(key, 1)
		}
	}, "file", "shared")
}

// TestReminderMovedToNow keeps an object busy with calls that make the reminder due at once. It gets its turn.
func TestReminderMovedToNow(t *testing.T) {
	atDepots(t, func(d *depot) {
		name := d.script(func(ctx context.Context, p *purse) error { return p.add(ctx, 1) })
		touch := d.script(func(ctx context.Context, p *purse) error {
			time.Sleep(100 * time.Millisecond)
			return StartWrite(ctx, Reminder(name, Now(ctx)))
		})
		x := d.at("a")
		for range 3 {
			d.check(x.Run(vat.OneWay(d.Context()), touch))
		}
		for range 20 {
			time.Sleep(100 * time.Millisecond)
			d.check(x.Run(vat.OneWay(d.Context()), touch))
		}
		if funds := fixture.Must(x.Read(d.Context())); funds.Cents < 3 {
			d.Errorf("the reminder has run %d times", funds.Cents)
		}
	}, "file")
}

// TestReminderAfterFailedMove lets the write fail that moves a waiting reminder. The reminder keeps its time.
func TestReminderAfterFailedMove(t *testing.T) {
	atDepots(t, func(d *depot) {
		for key, by := range map[string]time.Duration{"later": time.Hour, "now": 0} {
			name := d.remind(key, func(ctx context.Context, p *purse) error { return p.add(ctx, 1) })
			if err := d.try(key, func(ctx context.Context, p *purse) error {
				time.Sleep(1100 * time.Millisecond)
				d.refuseWrites()
				return StartWrite(ctx, Reminder(name, Now(ctx).Add(by)))
			}); err == nil {
				d.Fatal("the write has succeeded")
			}
			time.Sleep(8 * time.Second)
			d.wantCents(key, 1)
		}
	}, "shared")
}
