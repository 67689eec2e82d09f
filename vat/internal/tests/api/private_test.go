package api

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A journal is the state of a private actor.
type journal struct{ entries []int }

func newJournal(context.Context, vat.Actor) (*journal, error) { return new(journal), nil }

func (l *journal) list(context.Context) ([]int, error) { return slices.Clone(l.entries), nil }

func record(n int) func(*journal, context.Context) error {
	return func(l *journal, _ context.Context) error { l.entries = append(l.entries, n); return nil }
}

func pause(*journal, context.Context) error { time.Sleep(time.Second); return nil }

// withJournal runs f with a private actor, in a vat without a network.
func withJournal(t *testing.T, f func(t *testing.T, v *vat.Vat, p vat.Private[*journal]), opts ...vat.SpawnOption) {
	synctest.Test(t, func(t *testing.T) {
		v, err := vat.New(vat.Config{Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer time.Sleep(2 * time.Minute)
		defer kernel.Of(v).Abort()
		p, err := vat.SpawnPrivate(v, newJournal, append(opts, vat.Named("journal"))...)
		if err != nil {
			t.Fatal(err)
		}
		f(t, v, p)
	})
}

func wantEntries(t *testing.T, p vat.Private[*journal], want ...int) {
	t.Helper()
	if got, err := vat.Ask(t.Context(), p, (*journal).list); err != nil || !slices.Equal(got, want) {
		t.Errorf("the journal has %v, %v, want %v", got, err, want)
	}
}

func wantPart(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func TestPrivateCallsKeepTheirOrder(t *testing.T) {
	withJournal(t, func(t *testing.T, v *vat.Vat, p vat.Private[*journal]) {
		ctx, cancel := context.WithCancel(t.Context())
		err := errors.Join(vat.Tell(ctx, p, pause), vat.Tell(ctx, p, record(1)), vat.Tell(ctx, p, record(2)))
		cancel() // doesn't affect what was sent
		synctest.Wait()
		if tree := v.Tree().String(); err != nil || !strings.Contains(tree, "object/journal  serving, mailbox 3") || !strings.Contains(tree, "vat.Tell") {
			t.Errorf("Tell() = %v, and the tree is\n%s", err, tree)
		}
		wantEntries(t, p, 1, 2)
		n, err := vat.Ask(t.Context(), p, func(*journal, context.Context) (int, error) { return 7, gameOver })
		if n != 7 || err != gameOver {
			t.Errorf("Ask() = %v, %v, want the function's own results", n, err)
		}
	})
}

func TestPrivateActorRestarts(t *testing.T) {
	for want, fail := range map[string]func(){"panicked: on purpose": func() { panic("on purpose") }, "Goexit": runtime.Goexit} {
		withJournal(t, func(t *testing.T, v *vat.Vat, p vat.Private[*journal]) {
			_ = vat.Tell(t.Context(), p, record(1))
			_, err := vat.Ask(t.Context(), p, func(_ *journal, ctx context.Context) (int, error) {
				_ = vat.Tell(ctx, vat.PrivateSelf[*journal](ctx), record(2))
				fail()
				return 0, nil
			})
			wantPart(t, err, want)
			wantEntries(t, p, 2)
		})
	}
}

func TestAskFollowsItsContext(t *testing.T) {
	withJournal(t, func(t *testing.T, v *vat.Vat, p vat.Private[*journal]) {
		_ = vat.Tell(t.Context(), p, pause)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := vat.Ask(ctx, p, func(l *journal, ctx context.Context) (int, error) { return 0, record(1)(l, ctx) })
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a queued Ask = %v", err)
		}
		wantEntries(t, p)

		ctx, cancel = context.WithTimeout(t.Context(), time.Hour)
		time.AfterFunc(time.Second, cancel)
		start := time.Now()
		_, err = vat.Ask(ctx, p, func(l *journal, ctx context.Context) (int, error) {
			deadline, _ := ctx.Deadline()
			<-ctx.Done()
			l.entries = []int{int(deadline.Sub(start).Seconds()), int(time.Since(start).Seconds())}
			return 0, ctx.Err()
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("a running Ask = %v", err)
		}
		wantEntries(t, p, 3600, 1)
	})
}

func TestPrivateMailboxIsBounded(t *testing.T) {
	withJournal(t, func(t *testing.T, v *vat.Vat, p vat.Private[*journal]) {
		start := time.Now()
		for _, f := range []func(*journal, context.Context) error{pause, record(1), pause} {
			_ = vat.Tell(t.Context(), p, f)
		}
		if time.Since(start) == 0 {
			t.Error("the third Tell has not waited for room")
		}
		for range 2 {
			go vat.Ask(t.Context(), p, (*journal).list)
		}
		synctest.Wait()
		if _, err := vat.Ask(t.Context(), p, (*journal).list); exc.TypeOf(err) != exc.Overloaded {
			t.Errorf("Ask() = %v, want overloaded", err)
		}
		time.Sleep(2 * time.Second)
		for range 3 {
			wantEntries(t, p, 1)
		}
	}, vat.Admitting(actors.Admission{Calls: 2}))
}

// No caller is left waiting when the actor stops, even if the running function ignores its context.
func TestPrivateActorStops(t *testing.T) {
	withJournal(t, func(t *testing.T, v *vat.Vat, p vat.Private[*journal]) {
		lost, errs := make(chan error, 1), make(chan error, 2)
		_, err := vat.SpawnPrivate(v, func(_ context.Context, self vat.Actor) (int, error) {
			_, err := p.Monitor(self, func(_ context.Context, reason error) { lost <- reason })
			return 0, err
		})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			go func() {
				_, err := vat.Ask(t.Context(), p, func(*journal, context.Context) (int, error) { time.Sleep(time.Minute); return 0, nil })
				errs <- err
			}()
		}
		synctest.Wait()
		_ = vat.Tell(t.Context(), p, record(1))
		start := time.Now()
		if err := p.Stop(t.Context(), gameOver); err != nil {
			t.Error(err)
		}
		for i, err := range []error{<-errs, <-errs, <-lost, vat.Tell(t.Context(), p, record(2))} {
			if !errors.Is(err, gameOver) {
				t.Errorf("error %d is %v, want the reason", i, err)
			}
		}
		if synctest.Wait(); time.Since(start) != 5*time.Second || v.DeadLetters() != 1 {
			t.Errorf("%d dead letters after %v, want 1 after the StopTimeout", v.DeadLetters(), time.Since(start))
		}
	})
}

func TestPrivateActorInATree(t *testing.T) {
	withJournal(t, func(t *testing.T, v *vat.Vat, p vat.Private[*journal]) {
		child, err := vat.Ask(t.Context(), p, func(_ *journal, ctx context.Context) (vat.Private[string], error) {
			return vat.SpawnPrivate(vat.ActorOf(ctx), func(ctx context.Context, self vat.Actor) (string, error) {
				if _, err := vat.Ask(ctx, vat.PrivateSelf[string](ctx), func(string, context.Context) (int, error) { return 0, nil }); !errors.Is(err, vat.Deadlock) {
					t.Errorf("a constructor asks its own actor: %v", err)
				}
				_, err := self.Every(time.Second, func(ctx context.Context) { _ = vat.Tell(ctx, p, record(1)) })
				return "child", err
			})
		})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2500 * time.Millisecond)
		wantEntries(t, p, 1, 1)
		_ = v.RestartActor(t.Context(), "object/journal")
		time.Sleep(time.Minute)
		wantEntries(t, p)
		wantPart(t, vat.Tell(t.Context(), child, func(string, context.Context) error { return nil }), "has stopped with its parent")
	})
}

func TestShutdownRunsPrivateMessages(t *testing.T) {
	withJournal(t, func(t *testing.T, v *vat.Vat, p vat.Private[*journal]) {
		hasRun := false
		_, _ = vat.Tell(t.Context(), p, pause), vat.Tell(t.Context(), p, func(*journal, context.Context) error { hasRun = true; return nil })
		if err := v.Shutdown(t.Context()); err != nil || !hasRun {
			t.Errorf("Shutdown() = %v, and the message has run: %v", err, hasRun)
		}
		if _, err := vat.Ask(t.Context(), p, (*journal).list); !errors.Is(err, vat.ErrClosed) {
			t.Errorf("Ask() after Shutdown = %v", err)
		}
	})
}

func TestPrivateMisuse(t *testing.T) {
	withJournal(t, func(t *testing.T, v *vat.Vat, p vat.Private[*journal]) {
		var zero vat.Private[*journal]
		wantPart(t, vat.Tell(t.Context(), zero, pause), "is zero")
		wantPart(t, zero.Stop(t.Context(), nil), "is zero")
		wantPart(t, vat.Tell(t.Context(), p, nil), "is nil")
		_, err := vat.SpawnPrivate[int](v, nil)
		wantPart(t, err, "is nil")
		wrong, _ := vat.Ask(t.Context(), p, func(_ *journal, ctx context.Context) (vat.Private[int], error) { return vat.PrivateSelf[int](ctx), nil })
		_, err = vat.Ask(t.Context(), wrong, func(int, context.Context) (int, error) { return 0, nil })
		wantPart(t, err, "can only be called through a vat.Private[*")
	})
}

type badRows []int

func (badRows) Error() string { return "some rows are invalid" }

// Ask returns the results of its function, however that has got them.
func TestAskKeepsResults(t *testing.T) {
	withJournal(t, func(t *testing.T, v *vat.Vat, p vat.Private[*journal]) {
		colleague, _ := vat.Spawn[greeting.Greeter](v, greeting.GreeterMethods, func() greeting.GreeterServer {
			return script(func(_ context.Context, name string) (string, error) {
				if name == "" {
					return "", gameOver
				}
				return "Hello, " + name, nil
			})
		})
		text, err := vat.Ask(t.Context(), p, func(_ *journal, ctx context.Context) (string, error) {
			return colleague.Greet(vat.Tail(ctx), "world")
		})
		if text != "Hello, world" || err != nil {
			t.Errorf("Ask with a tail call = %q, %v", text, err)
		}
		_, ofCall := colleague.Greet(t.Context(), "")
		for _, own := range []error{badRows{3}, ofCall} {
			n, err := vat.Ask(t.Context(), p, func(*journal, context.Context) (int, error) { return 7, own })
			if n != 7 || err == nil || err.Error() != own.Error() {
				t.Errorf("Ask = %d, %v, want 7, %v", n, err, own)
			}
		}
	})
	skip := func(context.Context, vat.ServerCall, func(context.Context) error) error { return nil }
	withJournal(t, func(t *testing.T, _ *vat.Vat, p vat.Private[*journal]) {
		_, err := vat.Ask(t.Context(), p, (*journal).list)
		wantPart(t, err, "without calling next")
	}, vat.Intercepted(skip))
}

// Only the functions that subscribe to a topic are exempt from the mailbox's limit.
func TestSubscriptionsLeaveLimitIntact(t *testing.T) {
	withJournal(t, func(t *testing.T, _ *vat.Vat, p vat.Private[*journal]) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var topic vat.Topic[int]
		follow := func(ctx context.Context) (int, error) {
			return 0, topic.Subscribe(ctx, func(context.Context, int) error { return nil })
		}
		var follows atomic.Bool
		follows.Store(true)
		first := func(_ *journal, ctx context.Context) (int, error) { return follow(ctx) }
		second := func(_ *journal, ctx context.Context) (int, error) {
			if follows.Load() {
				return follow(ctx)
			}
			return 0, nil
		}
		other := func(*journal, context.Context) (int, error) { return 0, nil }
		refusals := func(f func(*journal, context.Context) (int, error)) int32 {
			var n atomic.Int32
			_ = vat.Tell(ctx, p, pause)
			for range 100 {
				go func() {
					if _, err := vat.Ask(ctx, p, f); exc.IsType(err, exc.Overloaded) {
						n.Add(1)
					}
				}()
			}
			time.Sleep(time.Minute)
			return n.Load()
		}
		for i, tt := range []struct {
			f       func(*journal, context.Context) (int, error)
			follows bool
			want    int32
		}{
			{first, true, 90}, {second, true, 90}, {first, true, 0}, {second, true, 0}, {other, true, 90},
			{second, false, 0}, {second, false, 90}, {first, false, 0},
		} {
			follows.Store(tt.follows)
			if got := refusals(tt.f); got != tt.want {
				t.Errorf("step %d: %d of 100 calls were refused, want %d", i, got, tt.want)
			}
		}
	}, vat.Admitting(actors.Admission{Calls: 10}))
}
