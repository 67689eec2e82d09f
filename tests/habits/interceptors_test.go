package habits

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// returnsEarly answers after a second, even if the method ignores its context.
func returnsEarly(ctx context.Context, _ vat.ServerCall, next next) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- next(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func intercepted(all ...vat.ServerInterceptor) vat.Config { return vat.Config{ServerInterceptors: all} }

// TestEarlyReturnKeepsTurn has an interceptor give up on a method. The caller learns that at once, and the next method waits.
func TestEarlyReturnKeepsTurn(t *testing.T) {
	for name, cfg := range map[string]vat.Config{
		"alone": intercepted(returnsEarly), "outer": intercepted(returnsEarly, withTimeout), "inner": intercepted(withTimeout, returnsEarly),
	} {
		t.Run(name, func(t *testing.T) {
			withVat(t, cfg, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
				var running atomic.Int32
				finish := make(chan struct{})
				desk := spawnDesk(v, func(_ context.Context, question string) (string, error) {
					if running.Add(1) > 1 {
						t.Error("two methods run at once")
					}
					defer running.Add(-1)
					<-finish
					return question, nil
				})
				if _, err := desk.Ask(t.Context(), "slow"); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("the first call: %v, want a timeout", err)
				}
				time.AfterFunc(time.Minute, func() { close(finish) })
				if got, err := desk.Ask(t.Context(), "next"); got != "next" || err != nil {
					t.Errorf("the second call: %q, %v", got, err)
				}
			})
		})
	}
}

func TestLateNextRunsNothing(t *testing.T) {
	late := make(chan next, 1)
	keep := func(_ context.Context, _ vat.ServerCall, next next) error { late <- next; return errors.New("later") }
	inner := func(context.Context, vat.ServerCall, next) error { t.Error("the next interceptor runs"); return nil }
	for _, cfg := range []vat.Config{intercepted(keep), intercepted(keep, inner)} {
		withVat(t, cfg, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
			_, err := spawnDesk(v, func(context.Context, string) (string, error) { t.Error("the method runs"); return "", nil }).Ask(t.Context(), "")
			fixture.WantError(t, err, "later")
			fixture.WantError(t, (<-late)(t.Context()), "after it had returned")
		})
	}
}

// TestInterceptorReturnsNil has interceptors that return nil although the method hasn't.
func TestInterceptorReturnsNil(t *testing.T) {
	for want, f := range map[string]vat.ServerInterceptor{
		"without calling next": func(context.Context, vat.ServerCall, next) error { return nil },
		"no answer":            func(ctx context.Context, _ vat.ServerCall, next next) error { _ = next(ctx); return nil },
		"panicked": func(ctx context.Context, _ vat.ServerCall, next next) error {
			defer func() { _ = recover() }()
			return next(context.WithValue(ctx, panicKey{}, true))
		},
	} {
		withVat(t, intercepted(f), func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
			_, err := spawnDesk(v, func(ctx context.Context, _ string) (string, error) {
				if ctx.Value(panicKey{}) != nil {
					panic("a bug")
				}
				return "", errors.New("no answer")
			}).Ask(t.Context(), "")
			fixture.WantError(t, err, want)
		})
	}
}

type panicKey struct{}

// TestPanicOnInterceptorsGoroutine shows that the method is still supervised.
func TestPanicOnInterceptorsGoroutine(t *testing.T) {
	withVat(t, intercepted(returnsEarly), func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
		var starts atomic.Int32
		desk := fixture.Must(vat.SpawnActor[Desk](v, DeskMethods, func(context.Context, vat.Actor) (DeskServer, error) {
			if starts.Add(1) > 1 {
				return deskFunc(echo), nil
			}
			return deskFunc(func(context.Context, string) (string, error) { panic("a bug") }), nil
		}))
		if _, err := desk.Ask(t.Context(), ""); !errors.Is(err, vat.Panicked) {
			t.Errorf("the first call: %v, want the code Panicked", err)
		}
		synctest.Wait()
		if got, err := desk.Ask(t.Context(), "again"); got != "again" || err != nil {
			t.Errorf("the call after the restart: %q, %v", got, err)
		}
	})
}

// TestPublishIntercepted offers a reference with client interceptors in each way.
func TestPublishIntercepted(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, node := t.Context(), sim.Start("host")
		locked := func(context.Context, vat.ClientCall, next) error { return errors.New("locked") }
		desk := vat.Intercept(node.Vat(), spawnDesk(node.Vat(), echo), locked)
		fixture.WantError(t, vatwork.Publish(ctx, node, "desk", desk), "vat.Narrow")
		fixture.WantError(t, node.Publish(ctx, "desk", vat.ToClient(node.Vat(), desk)), "vat.Narrow")
		_, err := vat.New(vat.Config{Offer: desk})
		fixture.WantError(t, err, "vat.Narrow")
		_, err = vat.New(vat.Config{OfferBy: func(*vat.Vat) (ref.Object, error) { return desk, nil }})
		fixture.WantError(t, err, "vat.Narrow")
		fixture.WantError(t, names.Publish(ctx, sim.Dial("client").Directory(), "desk", desk), "vat.Narrow")
	})
}
