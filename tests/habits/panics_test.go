package habits

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/vat"
)

type invalid struct{ field string }

func (e *invalid) Error() string { return e.field + " is invalid" }

type (
	badUnwrap struct{ error }
	badIs     struct{ error }
	cyclic    struct{ error }
)

func (badUnwrap) Unwrap() error    { panic("a bug in Unwrap") }
func (badIs) Is(target error) bool { return target.(*invalid) != nil }
func (e *cyclic) Unwrap() error    { return e }

var badErrors = map[string]error{
	"nil pointer": (*invalid)(nil),
	"Unwrap":      badUnwrap{errors.New("bad")},
	"wrapped Is":  fmt.Errorf("outer: %w", badIs{errors.New("bad")}),
	"cycle":       &cyclic{errors.New("bad")},
}

// TestBadErrors gives the runtime errors whose methods panic. Each fails only the call that it belongs to.
func TestBadErrors(t *testing.T) {
	for name, bad := range badErrors {
		t.Run(name, func(t *testing.T) {
			withVat(t, vat.Config{}, func(t *testing.T, v *vat.Vat, _ *fixture.Log) {
				check := func(what string, err error) {
					if err == nil || !strings.Contains(err.Error(), "the error") || errors.Is(err, context.Canceled) && what != "cause" {
						t.Errorf("%s: %v, want an error that explains the bad one", what, err)
					}
				}
				ctx, calls := t.Context(), 0
				desk := spawnDesk(v, func(context.Context, string) (string, error) { calls++; return "", bad })
				_, err := desk.Ask(ctx, "")
				check("method", err)

				refuse := vat.Intercepted(func(context.Context, vat.ServerCall, next) error { return bad })
				_, err = spawnDesk(v, echo, refuse).Ask(ctx, "")
				check("server interceptor", err)
				_, err = vat.Intercept(v, desk, func(context.Context, vat.ClientCall, next) error { return bad }).Ask(ctx, "")
				check("client interceptor", err)
				_, err = vat.SpawnPrivate(v, func(context.Context, vat.Actor) (int, error) { return 0, bad })
				check("constructor", err)

				promise, resolver := vat.NewPromise[Desk](v)
				resolver.Reject(bad)
				check("Reject", promise.Resolve(ctx))
				canceled, cancel := context.WithCancelCause(ctx)
				cancel(bad)
				_, err = desk.Ask(canceled, "")
				check("cause", err)
				fixture.Check(t, vat.Stop(ctx, v, desk, bad))
				_, err = desk.Ask(ctx, "")
				check("Stop", err)
			})
		})
	}
}

// TestObserversPanic shows that the functions which the vat calls on its own goroutines can't end the process.
func TestObserversPanic(t *testing.T) {
	hook := func(ctx context.Context, _ vat.ClientCall) (context.Context, func(error)) {
		return ctx, func(error) { panic("a bug") }
	}
	withVat(t, vat.Config{CallHooks: []vat.CallHook{hook}}, func(t *testing.T, v *vat.Vat, log *fixture.Log) {
		v.Observe(vat.Observer{
			Called:     func(vat.CallEvent) { panic("a bug") },
			Panicked:   func(vat.PanicEvent) { panic("a bug") },
			DeadLetter: func(vat.DeadLetter) { panic("a bug") },
		})
		actor := fixture.Must(vat.SpawnPrivate(v, func(context.Context, vat.Actor) (int, error) { return 0, nil }))
		fixture.Check(t, vat.Tell(t.Context(), actor, func(int, context.Context) error { panic("the method's bug") }))
		if got, err := spawnDesk(v, echo).Ask(t.Context(), "alive"); got != "alive" || err != nil {
			t.Errorf("Ask() = %q, %v", got, err)
		}
		synctest.Wait()
		for _, name := range []string{"Observer.Called", "Observer.Panicked", "Observer.DeadLetter", "CallHook"} {
			if !strings.Contains(log.String(), name+" panicked") {
				t.Errorf("the log lacks the panic in %s", name)
			}
		}
	})
}
