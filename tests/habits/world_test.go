package habits

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/vat"
)

type next = func(context.Context) error

// withVat runs f in virtual time, with a vat that has no network.
func withVat(t *testing.T, cfg vat.Config, f func(*testing.T, *vat.Vat, *fixture.Log)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		log := new(fixture.Log)
		cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
		v := fixture.Must(vat.New(cfg))
		defer time.Sleep(time.Hour) // for methods that still sleep
		defer v.Close()
		f(t, v, log)
	})
}

type deskFunc func(context.Context, string) (string, error)

func (f deskFunc) Ask(ctx context.Context, question string) (string, error) { return f(ctx, question) }

func spawnDesk(v *vat.Vat, f deskFunc, options ...vat.SpawnOption) Desk {
	return fixture.Must(vat.SpawnActor[Desk](v, DeskMethods, func(context.Context, vat.Actor) (DeskServer, error) { return f, nil }, options...))
}

func echo(_ context.Context, question string) (string, error) { return question, nil }

// withTimeout is the usual server interceptor for a time limit.
func withTimeout(ctx context.Context, _ vat.ServerCall, next next) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return next(ctx)
}
