//go:build unix

package saved_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

var errAuditDown = exc.New(exc.Disconnected, "", "the audit service is restarting")

// debitTwiceFailing returns a script that changes the memory, and fails twice before it gets to its write.
func debitTwiceFailing(failure func(context.Context) error) script {
	attempts := 0
	return func(ctx context.Context, p *purse) error {
		p.Cents -= 30
		if attempts++; attempts <= 2 {
			return failure(ctx)
		}
		return p.add(ctx, 0)
	}
}

// outsiderAt returns a client's reference to a purse.
func (d *depot) outsiderAt(key string) walletapi.Wallet {
	d.check(vatwork.Publish(d.Context(), d.host(), key, fixture.Must(Lookup[walletapi.Wallet](d.Context(), d.host(), purses.Name(), key))))
	return vatwork.Find[walletapi.Wallet](d.sim.Dial(key), key)
}

// TestRetryRunsOnStoredState debits in each way that is retried. The failed attempts must not add up.
func TestRetryRunsOnStoredState(t *testing.T) {
	isDown := func(context.Context) error { return errAuditDown }
	atDepots(t, func(d *depot) {
		for key, to := range map[string]walletapi.Wallet{"member": d.at("member"), "outsider": d.outsiderAt("outsider")} {
			name := d.script(debitTwiceFailing(isDown))
			d.check(vat.RetryWithKey(d.Context(), func(ctx context.Context) error { return to.Run(ctx, name) }))
			d.wantCents(key, -30)
		}

		name := d.script(debitTwiceFailing(func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }))
		for range 3 {
			ctx, cancel := context.WithTimeout(vat.WithIdempotencyKey(d.Context(), "1"), time.Second)
			_ = d.at("timeout").Run(ctx, name)
			cancel()
			time.Sleep(time.Millisecond)
		}
		d.wantCents("timeout", -30)

		d.remind("reminder", debitTwiceFailing(func(context.Context) error { return errors.New("no mail today") }))
		d.remind("panic", debitTwiceFailing(func(context.Context) error { panic("no mail today") }))
		d.remind("concurrent", debitTwiceFailing(func(ctx context.Context) error { vat.Go(ctx); return errAuditDown }))
		time.Sleep(6 * time.Second)
		for _, key := range []string{"reminder", "panic", "concurrent"} {
			d.wantCents(key, -30)
		}
	}, "file", "shared")
}

// TestFailuresThatKeepTheInstance has those that nobody retries, and those that an outsider can cause at will.
func TestFailuresThatKeepTheInstance(t *testing.T) {
	atDepots(t, func(d *depot) {
		outsider, member := d.outsiderAt("a"), d.at("a")
		keyed := func(key string) context.Context { return vat.WithIdempotencyKey(d.Context(), key) }
		count := func(err error) string {
			return d.script(func(ctx context.Context, p *purse) error {
				if p.Cents++; err == nil {
					<-ctx.Done()
					return errAuditDown
				}
				return err
			})
		}
		ctx, cancel := context.WithTimeout(keyed("1"), time.Second)
		defer cancel()
		for i, err := range []error{
			member.Run(d.Context(), count(errAuditDown)),
			member.Run(keyed("2"), count(errors.New("wrong password"))),
			outsider.Run(keyed("3"), count(exc.New(exc.Overloaded, "", "too many attempts"))),
			outsider.Run(keyed("4"), count(context.DeadlineExceeded)),
			outsider.Run(ctx, count(nil)),
		} {
			if err == nil {
				d.Errorf("call %d has succeeded", i)
			}
		}
		d.wantCents("a", 5)
	}, "file")
}

// refusedDebit changes the memory, and makes a write that is refused.
func refusedDebit(ctx context.Context, p *purse) error {
	p.Cents -= 30
	err := Write(ctx, Recipe(p.Funds), Reminder(strings.Repeat("x", MaxReminderNameBytes+1), time.Time{}))
	if !errors.Is(err, InvalidArgument) {
		p.depot.Errorf("Write() = %v, want %v", err, InvalidArgument)
	}
	return err
}

// TestRefusedWriteIsNeverStored makes one in each way in which an object runs code, whether or not that reports the error.
func TestRefusedWriteIsNeverStored(t *testing.T) {
	ignored := func(ctx context.Context, p *purse) error { _ = refusedDebit(ctx, p); return nil }
	atDepots(t, func(d *depot) {
		keyed := vat.WithIdempotencyKey(d.Context(), "1")
		for key, run := range map[string]func(key string) error{
			"failing call": func(key string) error {
				fixture.WantError(d.T, d.try(key, refusedDebit), "want a name")
				return nil
			},
			"call":     func(key string) error { return d.try(key, ignored) },
			"keyed":    func(key string) error { return d.at(key).Run(keyed, d.script(ignored)) },
			"outsider": func(key string) error { return d.outsiderAt(key).Run(keyed, d.script(ignored)) },
			"one-way":  func(key string) error { return d.at(key).Run(vat.OneWay(d.Context()), d.script(ignored)) },
			"reminder": func(key string) error { d.remind(key, ignored); return nil },
			"timer": func(key string) error {
				return d.try(key, func(ctx context.Context, p *purse) error {
					_, err := vat.ActorOf(ctx).After(time.Second, func(ctx context.Context) { _ = refusedDebit(ctx, p) })
					return err
				})
			},
			"goroutine": func(key string) error {
				return d.try(key, func(ctx context.Context, p *purse) error {
					time.AfterFunc(time.Second, func() { _ = refusedDebit(context.WithoutCancel(ctx), p) })
					return nil
				})
			},
			"open function": func(key string) error {
				d.onOpen.Store(&ignored)
				defer d.onOpen.Store(nil)
				_, err := d.at(key).Read(d.Context())
				return err
			},
			"SetRecipe": func(key string) error {
				return d.try(key, func(ctx context.Context, p *purse) error {
					p.Cents -= 30
					fixture.WantError(d.T, SetRecipe(ctx, &p.Funds), "must have the type")
					return nil
				})
			},
		} {
			if err := run(key); err != nil {
				d.Errorf("%s: %v", key, err)
			}
			time.Sleep(1100 * time.Millisecond)
			d.wantCents(key, 0)
		}
	}, "file", "shared")
}

// TestRefusedWriteBesideOthers keeps the method running. Another one must not store its change.
func TestRefusedWriteBesideOthers(t *testing.T) {
	atDepots(t, func(d *depot) {
		ended := make(chan error)
		go func() {
			ended <- d.try("a", func(ctx context.Context, p *purse) error {
				_ = refusedDebit(ctx, p)
				<-vat.GoUntilShutdown(ctx).Done()
				return nil
			})
		}()
		time.Sleep(time.Second)
		if err := d.try("a", func(ctx context.Context, p *purse) error { return p.add(ctx, 1) }); !exc.IsType(err, exc.Disconnected) {
			d.Fatalf("the other write returns %v, want disconnected", err)
		}
		<-ended
		d.wantCents("a", 0)
	}, "file")
}

// TestRefusedWriteIsHandled writes the state after the refusal, so the instance stays.
func TestRefusedWriteIsHandled(t *testing.T) {
	atDepots(t, func(d *depot) {
		for _, write := range []func(context.Context, ...Change) error{Write, StartWrite} {
			d.in("a", func(ctx context.Context, p *purse) error {
				_ = refusedDebit(ctx, p)
				p.Cents += 31
				return write(ctx, Recipe(p.Funds))
			})
		}
		if d.wantCents("a", 2); d.opens.Load() != 1 {
			d.Errorf("the object was opened %d times", d.opens.Load())
		}
	}, "file")
}

// TestRefusedRecipeOfSavedReference is TestRefusedWriteIsNeverStored for an object without a key.
func TestRefusedRecipeOfSavedReference(t *testing.T) {
	atDepots(t, func(d *depot) {
		kind := KindOf("purse", walletapi.WalletMethods, d.open)
		defer d.openLinks(Options{}, kind).Close()
		x := Live[walletapi.Wallet](d.host(), fixture.Must(kind.Save(d.Context(), walletapi.Funds{Cents: 100})))
		defer x.Release()
		d.check(x.Run(d.Context(), d.script(func(ctx context.Context, p *purse) error {
			p.Cents -= 30
			fixture.WantError(d.T, SetRecipe(ctx, &p.Funds), "must have the type")
			return nil
		})))
		if funds, err := x.Read(d.Context()); funds.Cents != 100 || err != nil {
			d.Errorf("Read() = %v, %v, want 100 cents", funds, err)
		}
	}, "file")
}

// TestMigrateReloads migrates an active object, which must not write its old state back.
func TestMigrateReloads(t *testing.T) {
	atDepots(t, func(d *depot) {
		kind := KindOf("purse", walletapi.WalletMethods, d.open)
		defer d.openLinks(Options{}, kind).Close()
		x := Live[walletapi.Wallet](d.host(), fixture.Must(kind.Save(d.Context(), walletapi.Funds{})))
		defer x.Release()
		addOne := d.script(func(ctx context.Context, p *purse) error { p.Cents++; return SetRecipe(ctx, p.Funds) })
		d.check(x.Run(d.Context(), addOne))
		_, err := kind.Migrate(d.Context(), func(to, from *walletapi.Funds) (bool, error) { to.Cents = 100 * from.Cents; return true, nil })
		d.check(errors.Join(err, x.Run(d.Context(), addOne)))
		if funds, err := x.Read(d.Context()); funds.Cents != 101 || err != nil {
			d.Errorf("Read() = %v, %v, want 101 cents", funds, err)
		}
	}, "file")
}
