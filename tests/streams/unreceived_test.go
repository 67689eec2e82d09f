package streams_test

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/tests/twoparty"
	"github.com/vatwork/vatwork/vat"
)

// This file is about items that fail when their sender has moved on.

// sendWithTimeout sends three items with Go's usual deferred cancel.
func sendWithTimeout(ctx context.Context, to twoparty.Upload) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return generated(ctx, to).send(1, 2, 3)
}

// stuckUpload returns a reference of front to an object that takes no item before the test ends.
func (w *world) stuckUpload() twoparty.Upload {
	taken := make(chan struct{})
	w.Cleanup(func() { close(taken) })
	w.offer("a", "stuck", plainObject(stuck{taken: taken}))
	return w.lookup(w.front, "stuck")
}

func TestCloseCountsCanceledItems(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		u := w.stuckUpload()
		fixture.Check(w.T, sendWithTimeout(w.Context(), u))
		fixture.WantError(w.T, w.front.Close(), "canceled")
		if n := w.front.Vat().DeadLetters(); n != 1 {
			w.Errorf("there are %d dead letters, want 1", n)
		}
		runtime.KeepAlive(u)
	})
}

func TestConstructorsCanceledItemsAreDeadLetter(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		u := w.stuckUpload()
		fixture.Must(vat.SpawnPrivate(w.front.Vat(), func(ctx context.Context, _ vat.Actor) (int, error) {
			defer u.Release()
			return 0, sendWithTimeout(ctx, u)
		}))
		if time.Sleep(time.Second); w.front.Vat().DeadLetters() != 1 {
			w.Errorf("there are %d dead letters, want 1", w.front.Vat().DeadLetters())
		}
	})
}

// A sender that has got the error of its context knows that its stream is incomplete.
func TestAbortedStreamIsNoDeadLetter(t *testing.T) {
	for name, next := range map[string]func(context.Context, twoparty.Upload) error{
		"item": func(ctx context.Context, u twoparty.Upload) error { return u.Write(ctx, 4) },
		"call": errorOfDone,
	} {
		simulateFile(t, plainFile, func(w *world) {
			u := w.stuckUpload()
			ctx, cancel := context.WithCancel(w.Context())
			fixture.Check(w.T, generated(ctx, u).send(1, 2, 3))
			cancel()
			if err := next(ctx, u); !errors.Is(err, context.Canceled) {
				w.Errorf("the next %s: %v, want it canceled", name, err)
			}
			time.Sleep(time.Second)
			fixture.Check(w.T, w.front.Close())
			if n := w.front.Vat().DeadLetters(); n != 0 {
				w.Errorf("after the next %s, there are %d dead letters, want none", name, n)
			}
			runtime.KeepAlive(u)
		})
	}
}

func TestCloseCountsItemsOfLostPeer(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		u := w.stuckUpload()
		fixture.Check(w.T, generated(w.Context(), u).send(1, 2, 3))
		time.AfterFunc(time.Second, func() { w.Kill(w.Node("a")) })
		fixture.WantError(w.T, w.front.Close(), "nobody has received")
		runtime.KeepAlive(u)
	})
}

// An actor that passes itself can't take the items, and a deferred cancel doesn't hide that cycle.
func TestCycleThroughKeptItemsIsDetected(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		for name, x := range w.feeders(sendWithTimeout) {
			if name == "gateway" {
				continue
			}
			actor := w.actorOf("front", feeder{writer{file: &w.file}, x.Feed})
			if err := actor.Feed(w.Context(), actor); !errors.Is(err, vat.Deadlock) {
				w.Errorf("%s: Feed() = %v, want a deadlock", name, err)
			}
		}
	})
}
