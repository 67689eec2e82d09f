package habits

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// TestTailWaitsForReturn shows that a tail call leaves only if its method succeeds, even if that releases the target first.
func TestTailWaitsForReturn(t *testing.T) {
	withVat(t, vat.Config{}, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
		b := newBackend(0, nil)
		desk := spawnDesk(v, func(ctx context.Context, how string) (_ string, err error) {
			target := NewDesk(b)
			defer func() {
				target.Release()
				switch time.Sleep(time.Second); how {
				case "fail":
					err = errors.New("the commit has failed")
				case "panic":
					panic("a bug")
				}
			}()
			return target.Ask(vat.Tail(ctx), how)
		})
		for how, want := range map[string]string{"fail": "the commit has failed", "panic": "panicked"} {
			_, err := desk.Ask(t.Context(), how)
			fixture.WantError(t, err, want)
		}
		if synctest.Wait(); b.done.Load() != 0 {
			t.Error("the tail call of a failed method has run")
		}
		if _, err := desk.Ask(t.Context(), ""); err != nil || b.done.Load() != 1 {
			t.Errorf("Ask() = %v after %d calls, want nil after 1", err, b.done.Load())
		}
	})
}

// TestTailResultsAreChecked has methods that don't return the results of their tail calls as they are.
func TestTailResultsAreChecked(t *testing.T) {
	withVat(t, vat.Config{}, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
		ctx, tail := t.Context(), vat.Tail
		cents := func() Cents { return CentsFunc(func(context.Context) (int64, error) { return 1250, nil }) }
		if got, err := CentsFunc(func(ctx context.Context) (int64, error) { return cents().Cents(tail(ctx)) }).Cents(ctx); got != 1250 || err != nil {
			t.Errorf("unchanged: %d, %v", got, err)
		}
		_, converted := DollarsFunc(func(ctx context.Context) (float64, error) {
			n, err := cents().Cents(tail(ctx))
			return float64(n) / 100, err
		}).Dollars(ctx)
		_, cleared := spawnDesk(v, func(ctx context.Context, _ string) (string, error) {
			_, err := DeskFunc(echo).Ask(tail(ctx), "secret")
			return "", err
		}).Ask(ctx, "")
		_, extended := spawnDesk(v, func(ctx context.Context, _ string) (string, error) {
			text, err := DeskFunc(echo).Ask(tail(ctx), "hello")
			return text + "!", err
		}).Ask(ctx, "")
		omitted := OrderFunc(func(ctx context.Context) error {
			_, err := cents().Cents(tail(ctx))
			return err
		}).Confirm(ctx)
		replaced := ShopFunc(func(ctx context.Context, item string) (Order, error) {
			return OrderFunc(newBackend(0, nil).shop.Place(tail(ctx), item).Confirm), nil
		}).Place(ctx, "tea").Resolve(ctx)
		for _, err := range []error{converted, cleared, extended, omitted, replaced} {
			fixture.WantError(t, err, "without vat.Tail")
		}
	})
}

// TestTailWithSeveralValues redacts results that no placeholder could stand for.
func TestTailWithSeveralValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		user, err := UsersFunc(func(ctx context.Context) (User, error) {
			u, err := UsersFunc(func(context.Context) (User, error) { return User{Name: "ada", Hash: "secret"}, nil }).Get(vat.Tail(ctx))
			u.Hash = ""
			return u, err
		}).Get(t.Context())
		if user.Name != "ada" || user.Hash != "" || err != nil {
			t.Errorf("a struct: %v, %v", user, err)
		}
		name, hash, err := LoginsFunc(func(ctx context.Context) (string, string, error) {
			name, _, err := LoginsFunc(func(context.Context) (string, string, error) { return "ada", "secret", nil }).Get(vat.Tail(ctx))
			return name, "", err
		}).Get(t.Context())
		if name != "ada" || hash != "" || err != nil {
			t.Errorf("two values: %q, %q, %v", name, hash, err)
		}
	})
}

// TestTailErrorNamesNode fails tail calls whose results pass through the method's node. An ordinary call's error names that node.
func TestTailErrorNamesNode(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, router, b := t.Context(), sim.Start("router"), newBackend(0, errors.New("sold out"))
		b.moveTo(ctx, sim.Start("worker"), router)
		worker := fixture.Must(vatwork.Lookup[Desk](ctx, router, "desk"))
		session, _, err := vat.Narrow(ctx, router.Vat(), spawnDesk(router.Vat(), func(ctx context.Context, how string) (string, error) {
			if how == "awaited" {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, time.Minute)
				defer cancel()
			}
			if how != "ordinary" {
				ctx = vat.Tail(ctx)
			}
			return worker.Ask(ctx, "")
		}))
		fixture.Check(t, errors.Join(err, vatwork.Publish(ctx, router, "session", session)))
		mine := vatwork.Find[Desk](sim.Start("front"), "session")
		for how, want := range map[string]string{"tail": "worker", "awaited": "worker", "ordinary": "router"} {
			if _, err := mine.Ask(ctx, how); err == nil || !strings.Contains(err.Error(), " at "+want) {
				t.Errorf("%s: %v, want an error at %s", how, err, want)
			}
		}
	})
}

// TestDeferredCallAfterTail has a method call the object of its tail call again. That call would run first.
func TestDeferredCallAfterTail(t *testing.T) {
	withVat(t, vat.Config{}, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
		target, other := spawnDesk(v, echo), spawnDesk(v, echo)
		ask := func(deferred Desk) (string, error) {
			return spawnDesk(v, func(ctx context.Context, question string) (string, error) {
				defer deferred.Ask(context.Background(), "reset")
				return target.Ask(vat.Tail(ctx), question)
			}).Ask(t.Context(), "count")
		}
		_, err := ask(target)
		fixture.WantError(t, err, "without vat.Tail")
		if got, err := ask(other); got != "count" || err != nil {
			t.Errorf("with another object: %q, %v", got, err)
		}
	})
}

// TestTailAfterItemsKeepsOrder has methods report to their parameter, before or after their tail calls. The first report is slow.
func TestTailAfterItemsKeepsOrder(t *testing.T) {
	for _, isDeferred := range []bool{false, true} {
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			var order []string
			host, user := sim.Start("host"), sim.Start("user")
			store := spawnDesk(host.Vat(), func(_ context.Context, change string) (string, error) { order = append(order, change); return "", nil })
			fixture.Check(t, vatwork.Publish(t.Context(), host, "editor", EditorFunc(func(ctx context.Context, change string, log Log) (string, error) {
				if isDeferred {
					defer log.Write(ctx, change)
				} else if err := log.Write(ctx, change); err != nil {
					return "", err
				}
				return store.Ask(vat.Tail(ctx), change)
			})))
			editor := vatwork.Find[Editor](user, "editor")
			edit := func(change string, takes time.Duration) func() error {
				log := LogFunc(func(context.Context, string) error { time.Sleep(takes); return nil })
				return vat.Start(t.Context(), func(ctx context.Context) error { _, err := editor.Edit(ctx, change, log); return err })
			}
			put, remove := edit("put", time.Second), edit("delete", 0)
			if fixture.Check(t, errors.Join(put(), remove())); strings.Join(order, " ") != "put delete" {
				t.Errorf("the store got %q", order)
			}
		})
	}
}

// TestTailAfterItemsFreesObject checks that one caller's slow callback doesn't block other callers when the method ends in a tail call.
func TestTailAfterItemsFreesObject(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, b := t.Context(), newBackend(0, nil)
		fixture.Check(t, vatwork.Publish(ctx, sim.Start("host"), "opener", OpenerFunc(func(ctx context.Context, log Log) (Order, error) {
			err := log.Write(ctx, "opening")
			return b.shop.Place(vat.Tail(ctx), "tea"), err
		})))
		opener := vatwork.Find[Opener](sim.Start("user"), "opener")
		open := func(takes time.Duration) Order {
			return opener.Open(ctx, LogFunc(func(context.Context, string) error { time.Sleep(takes); return nil }))
		}
		slow, began := open(time.Minute), time.Now()
		if fixture.Check(t, open(0).Resolve(ctx)); time.Since(began) > 10*time.Second {
			t.Error("a call has waited for another caller's listener")
		}
		fixture.Check(t, slow.Resolve(ctx))
	})
}
