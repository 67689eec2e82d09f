package streams_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/tests/twoparty"
	"github.com/vatwork/vatwork/vat"
)

// This file is about calls whose methods send items or messages to their parameters, and return at once.

// A feeder's Feed runs a function.
type feeder struct {
	writer
	feed func(context.Context, twoparty.Upload) error
}

func (f feeder) Feed(ctx context.Context, to twoparty.Upload) error { return f.feed(ctx, to) }

// feeders returns references of front to a local feeder, a remote one, and one behind a gateway.
func (w *world) feeders(feed func(context.Context, twoparty.Upload) error) map[string]twoparty.Upload {
	w.offer("a", "feeder", w.actorOf("a", feeder{feed: feed}))
	w.offer("b", "gateway", plainObject(feeder{feed: w.lookup(w.Node("b"), "feeder").Feed}))
	return map[string]twoparty.Upload{
		"local": w.actorOf("front", feeder{feed: feed}), "remote": w.lookup(w.front, "feeder"), "gateway": w.lookup(w.front, "gateway"),
	}
}

// A slowDone takes a while, and then fails if it has no file.
type slowDone struct{ writer }

func (s slowDone) Done(ctx context.Context) (uint32, error) {
	if time.Sleep(100 * time.Millisecond); s.file == nil {
		return 0, errors.New(diskFull)
	}
	return s.writer.Done(ctx)
}

func TestCallReturnsAfterItems(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		var items []uint32
		for name, x := range w.feeders(func(ctx context.Context, to twoparty.Upload) error { return generated(ctx, to).send(items...) }) {
			items = []uint32{1, 2, 3}
			fixture.Check(w.T, x.Feed(w.Context(), plainObject(writer{file: &w.file})))
			if got, _ := w.file.take(); got != 3 {
				w.Errorf("%s: Feed has returned after %d of 3 items", name, got)
			}
			items = []uint32{0}
			w.wantFull(name+": Feed", x.Feed(w.Context(), plainObject(writer{file: &w.file})))
		}
	})
}

func TestCallReturnsAfterMessages(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		feed := func(ctx context.Context, to twoparty.Upload) error {
			return errors.Join(sendDone(ctx, to), sendDone(ctx, to))
		}
		for name, x := range w.feeders(feed) {
			fixture.Check(w.T, x.Feed(w.Context(), plainObject(slowDone{writer{file: &w.file}})))
			if _, got := w.file.take(); got != 2 {
				w.Errorf("%s: Feed has returned after %d of 2 messages", name, got)
			}
			w.wantFull(name+": Feed", x.Feed(w.Context(), plainObject(slowDone{})))
		}
	})
}

func TestCallReportsCanceledItems(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		for name, x := range w.feeders(func(ctx context.Context, to twoparty.Upload) error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			return generated(ctx, to).send(1, 2, 3)
		}) {
			err := x.Feed(w.Context(), plainObject(writer{file: &w.file}))
			if got, _ := w.file.take(); err == nil && got != 3 {
				w.Errorf("%s: Feed has returned nil after %d of 3 items", name, got)
			}
		}
	})
}

// An actor passes itself, and gets a message, which it can take only after its call.
func TestActorGetsMessageAfterItsCall(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		for _, x := range w.feeders(sendDone) {
			join := func(ctx context.Context, self twoparty.Upload) error { return x.Feed(ctx, self) }
			actor := w.actorOf("front", feeder{writer{file: &w.file}, join})
			fixture.Check(w.T, actor.Feed(w.Context(), actor))
			w.wantFile(0, 1)
		}
	})
}

// The same holds for an actor that passes itself in a timer.
func TestActorGetsMessageAfterItsTimer(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		for _, x := range w.feeders(sendDone) {
			spawned, joined := make(chan twoparty.Upload, 1), make(chan error, 1)
			spawned <- fixture.Must(vat.SpawnActor[twoparty.Upload](w.Node("front").Vat(), twoparty.AliasMethods,
				func(_ context.Context, self vat.Actor) (twoparty.UploadServer, error) {
					_, err := self.After(time.Second, func(ctx context.Context) {
						ctx, cancel := context.WithTimeout(ctx, time.Second)
						defer cancel()
						joined <- x.Feed(ctx, <-spawned)
					})
					return writer{file: &w.file}, err
				}))
			fixture.Check(w.T, <-joined)
			w.wantFile(0, 1)
		}
	})
}

func TestWarningNamesUntakenItems(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		log := new(fixture.Log)
		caller := w.Start("caller", func(c *vatwork.Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) })
		w.feeders(func(ctx context.Context, to twoparty.Upload) error { return to.Write(ctx, 1) })
		taken := make(chan struct{})
		defer close(taken)
		ctx, cancel := context.WithTimeout(w.Context(), 10*time.Second)
		defer cancel()
		if err := w.lookup(caller, "feeder").Feed(ctx, plainObject(stuck{taken: taken})); !errors.Is(err, context.DeadlineExceeded) {
			w.Errorf("Feed() = %v, want the deadline", err)
		}
		if !strings.Contains(log.String(), "take them during the call") {
			w.Errorf("the log doesn't name the cause:\n%s", log)
		}
	})
}

type stuck struct {
	writer
	taken chan struct{}
}

func (s stuck) Write(context.Context, uint32) error { <-s.taken; return nil }
