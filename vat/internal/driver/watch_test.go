package driver

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

type waiter struct {
	watched Watched
	giveUp  func()
}

func (w *waiter) Watched() *Watched { return &w.watched }
func (w *waiter) GiveUp()           { w.giveUp() }
func (w *waiter) Ask()              {}

// A method gets a promise with its own context, sends something on it, and returns. The end of its context must not overtake
// what it has sent, even if the contexts of two methods end before the loop looks at them.
func TestGiveUpFollowsEarlierEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New(Config{Core: NewCore(session.Config{}), Logger: slog.Default()})
		defer e.Close(func() {})
		var got []string
		note := func(event string) func() { return func() { got = append(got, event) } }
		watch := func(ctx context.Context, name string) turns.Task {
			return e.Watch(ctx, ctx.Done(), &waiter{giveUp: note(name + " gives up")})
		}
		first, endFirst := context.WithCancel(t.Context())
		second, endSecond := context.WithCancel(t.Context())

		e.Loop.Run(func() { // The other events wait for this turn.
			e.Loop.Do(turns.Func(func() { e.After(watch(second, "second")) }))
			endFirst()
			watch(first, "first").Do()
			synctest.Wait()
			e.Loop.Do(turns.Func(note("second sends")))
			endSecond()
		})
		synctest.Wait()

		if want := []string{"first gives up", "second sends", "second gives up"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
