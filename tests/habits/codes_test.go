package habits

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// TestChainIsNeverNotRun refuses the second call of an expression whose first call has run. Repeating it would place two orders.
func TestChainIsNeverNotRun(t *testing.T) {
	retry := func(ctx context.Context, _ vat.ClientCall, next next) error { return next(ctx) }
	for _, cfg := range []vat.Config{{}, {ClientInterceptors: []vat.ClientInterceptor{retry}}} {
		withVat(t, cfg, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
			ctx := t.Context()
			shop := fixture.Must(vat.SpawnActor[Shop](v, ShopMethods, func(context.Context, vat.Actor) (ShopServer, error) {
				return shopFunc(func(context.Context, string) (Order, error) { return Order(DeskFunc(echo)), nil }), nil // It lacks Confirm.
			}))
			if err := shop.Place(ctx, "tea").Confirm(ctx); err == nil || errors.Is(err, vat.NotRun) {
				t.Errorf("the chain: %v, want an error without NotRun", err)
			}
			order := shop.Place(ctx, "tea")
			time.Sleep(time.Second)
			if err := order.Confirm(ctx); err == nil || errors.Is(err, vat.NotRun) {
				t.Errorf("the chain with a quick first call: %v, want an error without NotRun", err)
			}
			if err := order.Confirm(ctx); !errors.Is(err, vat.NotRun) {
				t.Errorf("the next call: %v, want NotRun", err)
			}
			if err := Shop(spawnDesk(v, echo)).Place(ctx, "tea").Confirm(ctx); !errors.Is(err, vat.NotRun) {
				t.Errorf("a chain whose first call is refused: %v, want NotRun", err)
			}
		})
	}
}

// TestReturnedRefusalIsNotPassedOn checks that a chain doesn't fail with NotRun after its first method has run. That method calls a
// supplier, which refuses the call, and returns the resulting reference.
func TestReturnedRefusalIsNotPassedOn(t *testing.T) {
	for name, place := range map[string]func(context.Context, Shop) Order{
		"pending": func(ctx context.Context, s Shop) Order { return s.Place(ctx, "tea") },
		"tail":    func(ctx context.Context, s Shop) Order { return s.Place(vat.Tail(ctx), "tea") },
		"broken": func(ctx context.Context, s Shop) Order {
			order := s.Place(ctx, "tea")
			_ = order.Resolve(ctx)
			return order
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				ctx, alice, bob := t.Context(), sim.Start("alice"), sim.Start("bob")
				full := shopFunc(func(context.Context, string) (Order, error) { return Order{}, vat.Refuse(errors.New("busy")) })
				fixture.Check(t, vatwork.Publish(ctx, sim.Start("carol"), "supplier", NewShop(full)))
				supplier := vatwork.Find[Shop](bob, "supplier")
				front := shopFunc(func(ctx context.Context, _ string) (Order, error) { return place(ctx, supplier), nil })
				fixture.Check(t, vatwork.Publish(ctx, bob, "shop", NewShop(front)))
				for _, caller := range []*vatwork.Node{alice, bob} {
					shop := vatwork.Find[Shop](caller, "shop")
					for _, err := range []error{shop.Place(ctx, "tea").Confirm(ctx), shop.Place(ctx, "tea").Resolve(ctx)} {
						if err == nil || errors.Is(err, vat.NotRun) {
							t.Errorf("at %s: %v, want an error without NotRun", caller.Name(), err)
						}
					}
					direct := vatwork.Find[Shop](caller, "supplier")
					for _, err := range []error{direct.Place(ctx, "tea").Confirm(ctx), direct.Place(ctx, "tea").Resolve(ctx)} {
						if !errors.Is(err, vat.NotRun) {
							t.Errorf("at %s, without the shop: %v, want NotRun", caller.Name(), err)
						}
					}
				}
			})
		})
	}
}

// TestCodesDescribeOwnCall has a method return the error of a call of its own.
func TestCodesDescribeOwnCall(t *testing.T) {
	const soldOut vat.ErrorCode = "sold out"
	withVat(t, vat.Config{}, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
		for _, code := range []vat.ErrorCode{saved.Gone, vat.Revoked, vat.Forbidden, vat.Stopped, vat.StreamMoved, vat.KeyReused, vat.KeyOutcomeLost} {
			inner := spawnDesk(v, func(context.Context, string) (string, error) { return "", fmt.Errorf("%w: %w", code, soldOut) })
			if _, err := inner.Ask(t.Context(), ""); errors.Is(err, code) == (code == saved.Gone) {
				t.Errorf("%v: a method's own choice arrives as %q", code, vat.CodeOf(err))
			}
			_, err := spawnDesk(v, inner.Ask).Ask(t.Context(), "")
			if errors.Is(err, code) || vat.CodeOf(err) != soldOut {
				t.Errorf("%v: the caller gets the code %q, or the inner one", code, vat.CodeOf(err))
			}
		}
		stopped := spawnDesk(v, echo)
		fixture.Check(t, vat.Stop(t.Context(), v, stopped, nil))
		if _, err := stopped.Ask(t.Context(), ""); !errors.Is(err, vat.Stopped) {
			t.Errorf("the stopped actor: %v, want the code Stopped", err)
		}
		_, err := spawnDesk(v, func(ctx context.Context, _ string) (string, error) { return stopped.Ask(vat.Tail(ctx), "") }).Ask(t.Context(), "")
		if err == nil || errors.Is(err, vat.Stopped) {
			t.Errorf("a tail call to it: %v, want an error without the code Stopped", err)
		}
	})
}

// TestAskPassesNoRefusalOn has a method do its work, and then return the error of a private actor that refuses.
func TestAskPassesNoRefusalOn(t *testing.T) {
	withVat(t, vat.Config{}, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
		queue := fixture.Must(vat.SpawnPrivate(v, func(context.Context, vat.Actor) (int, error) { return 0, nil }))
		_, err := spawnDesk(v, func(ctx context.Context, _ string) (string, error) {
			return vat.Ask(ctx, queue, func(int, context.Context) (string, error) { return "", vat.Refuse(errors.New("full")) })
		}).Ask(t.Context(), "")
		if err == nil || errors.Is(err, vat.NotRun) {
			t.Errorf("the method has run, and its caller gets %v", err)
		}
	})
}
