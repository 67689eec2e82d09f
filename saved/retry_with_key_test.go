//go:build unix

package saved_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// TestSecondCallInRetryWithKey makes two equal calls in one attempt. The second is refused, and doesn't pass for a retry.
func TestSecondCallInRetryWithKey(t *testing.T) {
	atDepots(t, func(d *depot) {
		charge, client := d.script(addOne), d.sim.Dial("client")
		slow := d.script(func(ctx context.Context, p *purse) error {
			vat.Go(ctx)
			time.Sleep(time.Second)
			return addOne(ctx, p)
		})
		declined := d.script(func(ctx context.Context, p *purse) error { return cmp.Or(addOne(ctx, p), errors.New("declined")) })
		find := func(key string) walletapi.Wallet { return vatwork.Find[walletapi.Wallet](client, key) }
		attempts := 0
		for key, f := range map[string]func(ctx context.Context, key string) error{
			"At": func(ctx context.Context, key string) error {
				return cmp.Or(d.at(key).Run(ctx, charge), d.at(key).Run(ctx, charge))
			},
			"two-references": func(ctx context.Context, key string) error {
				return cmp.Or(find(key).Run(ctx, charge), find(key).Run(ctx, charge))
			},
			"concurrent": func(ctx context.Context, key string) error {
				first := vat.Start(ctx, func(ctx context.Context) error { return find(key).Run(ctx, slow) })
				return errors.Join(find(key).Run(ctx, slow), first())
			},
			"after-an-error": func(ctx context.Context, key string) error {
				_ = d.at(key).Run(ctx, declined)
				return d.at(key).Run(ctx, declined)
			},
			"second-attempt": func(ctx context.Context, key string) error {
				if attempts++; attempts == 1 {
					return errAuditDown
				}
				return cmp.Or(d.at(key).Run(ctx, charge), d.at(key).Run(ctx, charge))
			},
		} {
			d.check(vatwork.Publish(d.Context(), d.host(), key, d.at(key)))
			err := vat.RetryWithKey(d.Context(), func(ctx context.Context) error { return f(ctx, key) })
			if !errors.Is(err, vat.KeyUnsupported) {
				d.Errorf("%s: RetryWithKey() = %v", key, err)
			}
			fixture.WantError(d.T, err, "give each call its own RetryWithKey")
			d.wantCents(key, 1)
		}
	}, "file")
}

// TestSeveralCallsInRetryWithKey calls two objects and two methods, and repeats a lost call by itself. Each takes effect once.
func TestSeveralCallsInRetryWithKey(t *testing.T) {
	atDepots(t, func(d *depot) {
		charge := d.script(addOne)
		lost := d.script(func(ctx context.Context, p *purse) error { d.loseReplies(); return addOne(ctx, p) })
		attempts := 0
		d.check(vat.RetryWithKey(d.Context(), func(ctx context.Context) error {
			_, err := d.at("a").Read(ctx)
			err = cmp.Or(err, d.at("a").Run(ctx, charge), vat.Retry(ctx, func() error { return d.at("b").Run(ctx, lost) }))
			if attempts++; attempts == 1 {
				return cmp.Or(err, error(errAuditDown))
			}
			return err
		}))
		time.Sleep(time.Second) // until the database works again
		d.wantCents("a", 1)
		d.wantCents("b", 1)
	}, "shared")
}

// TestRetryWithKeyInRetryWithKey fails after an inner RetryWithKey. Another attempt would repeat that with a new key.
func TestRetryWithKeyInRetryWithKey(t *testing.T) {
	atDepots(t, func(d *depot) {
		charge := d.script(addOne)
		err := vat.RetryWithKey(d.Context(), func(ctx context.Context) error {
			d.check(vat.RetryWithKey(ctx, func(ctx context.Context) error { return d.at("a").Run(ctx, charge) }))
			return errAuditDown
		})
		if d.wantCents("a", 1); !exc.IsType(err, exc.Disconnected) {
			d.Errorf("RetryWithKey() = %v", err)
		}
	}, "file")
}

// TestOutsidersRetryAfterChange fails a client's method between its debit and its write, without a reload. The retry doesn't debit again.
func TestOutsidersRetryAfterChange(t *testing.T) {
	atDepots(t, func(d *depot) {
		for key, failure := range map[string]func(context.Context) error{
			"reset":      func(ctx context.Context) error { d.sim.Reset("reset"); <-ctx.Done(); return ctx.Err() },
			"timeout":    func(context.Context) error { return fmt.Errorf("the fraud check: %w", context.DeadlineExceeded) },
			"overloaded": func(context.Context) error { return exc.New(exc.Overloaded, "", "the fraud check is busy") },
		} {
			client, debit := d.outsiderAt(key), d.script(debitTwiceFailing(failure))
			ctx := vat.WithIdempotencyKey(d.Context(), "1")
			first := client.Run(ctx, debit)
			if retry := vat.Retry(ctx, func() error { return client.Run(ctx, debit) }); first == nil || !hasLostOutcome(retry) {
				d.Errorf("%s: the call = %v, and its retry = %v", key, first, retry)
			}
			d.wantCents(key, -30)
		}
	}, "file")
}

// TestBusyObjectLeavesKeysToOthers lets one object fill its shard. Its neighbors still take keys, from members and outsiders, until
// the reserve is used up, too. The busy object gets keys again when its own have expired.
func TestBusyObjectLeavesKeysToOthers(t *testing.T) {
	const most = 40
	var neighbors []string
	for i := 0; len(neighbors) < 2*most; i++ {
		if key := fmt.Sprint("n", i); storeapi.SlotOf(storeapi.KeyID("purse", key)) == storeapi.SlotOf(storeapi.KeyID("purse", "busy")) {
			neighbors = append(neighbors, key)
		}
	}
	onStores(t, []string{"file"}, func(_ *testing.T, run func(func(*depot))) {
		run(func(d *depot) {
			d.options = ServeOptions{IdempotencyCount: most, IdempotencyAge: 2 * time.Minute, Idle: 10 * time.Second}
			d.deploy()
			charge := d.script(addOne)
			admitted := func(to walletapi.Wallet, calls int) (n int) {
				for range calls {
					if err := to.Run(vat.WithIdempotencyKey(d.Context(), fmt.Sprint(d.serial.Add(1))), charge); err == nil {
						n++
					} else if !exc.IsType(err, exc.Overloaded) {
						d.Fatal(err)
					}
				}
				return n
			}
			want := func(who string, got, want int) {
				if got != want {
					d.Errorf("%s got %d keys, want %d", who, got, want)
				}
			}
			want("the busy object", admitted(d.at("busy"), most+5), most)
			want("an outsider", admitted(d.outsiderAt(neighbors[0]), 3), 3)
			want("a second busy object", admitted(d.at(neighbors[1]), most), 8)
			want("the first one, later", admitted(d.at("busy"), 1), 0)
			rest := 0
			for _, key := range neighbors[2:] {
				rest += admitted(d.at(key), 1)
			}
			want("the other objects", rest, most-3-8)
			time.Sleep(3 * time.Minute)
			want("the busy object, after the expiry", admitted(d.at("busy"), most+5), most)
		})
	})
}
