package streams_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/tests/twoparty"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// This file is about what counts as part of a stream, and as another instance.

func (w *world) wantMoved(what string, err error) {
	w.Helper()
	if !errors.Is(err, vat.StreamMoved) {
		w.Errorf("%s = %v, want StreamMoved", what, err)
	}
}

func (w *world) wantFile(items, commits uint32) {
	w.Helper()
	time.Sleep(time.Second)
	if i, c := w.file.take(); i != items || c != commits {
		w.Errorf("the file has %d items and %d commits, want %d and %d", i, c, items, commits)
	}
}

// sendDone sends Done as a one-way message.
func sendDone(ctx context.Context, u twoparty.Upload) error {
	return ref.Run(ref.Begin(vat.OneWay(ctx), u.Ref, new(request(1, 0).Method), request(1, 0).ArgsSize, 0))
}

// sendWrite sends Write as a one-way message that is no item.
func sendWrite(ctx context.Context, u twoparty.Upload, n uint32) error {
	c := ref.Begin(vat.OneWay(ctx), u.Ref, new(capnp.Method{InterfaceID: 0x8302007d3b49a1f6}), request(0, n).ArgsSize, 0)
	c.Params().Raw().SetUint32(0, n)
	return ref.Run(c)
}

// writeToLog writes an item of a log, which doesn't mind a move.
func (w *world) writeToLog(ctx context.Context, u twoparty.Upload, n uint32) {
	w.Helper()
	err := u.Write(ctx, n)
	if errors.Is(err, vat.StreamMoved) {
		w.wantMoved("WaitStreaming", u.WaitStreaming(w.Context()))
		err = u.Write(ctx, n)
	}
	fixture.Check(w.T, err)
}

func TestErrorLastsUntilWaitStreaming(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		ctx, u := w.Context(), w.open(w.front)
		fixture.Check(w.T, generated(ctx, u).send(1, 0))
		w.wantFull("the first Done", errorOfDone(ctx, u))
		w.wantFull("Write", u.Write(ctx, 2))
		w.wantFull("the second Done", errorOfDone(ctx, u))
		aside(func() { w.wantFull("another goroutine's Done", errorOfDone(ctx, u)) })
		w.wantFull("a message", sendDone(ctx, u))
		w.wantFile(1, 0)
		w.wantFull("WaitStreaming", u.WaitStreaming(ctx))
		w.wantWhole("the next upload", generated(ctx, u), 1, 2, 3, 4)
	})
}

// A request that is canceled in the middle of an upload must not leave its error on a shared reference.
func TestCanceledWaitStreamingEndsStream(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		u := w.open(w.front)
		ctx, cancel := context.WithCancel(w.Context())
		fixture.Check(w.T, generated(ctx, u).send(1, 2, 3))
		cancel()
		if err := u.WaitStreaming(ctx); !errors.Is(err, context.Canceled) {
			w.Errorf("WaitStreaming() = %v, want the cancellation", err)
		}
		time.Sleep(time.Second)
		fixture.Must(u.Done(w.Context()))
	})
}

func TestMessageBehindFailedItemDoesNotRun(t *testing.T) {
	for _, r := range receivers[:4] {
		t.Run(r.name, func(t *testing.T) {
			simulateFile(t, r.kind, func(w *world) {
				ctx, u := w.Context(), w.open(w.front)
				fixture.Check(w.T, errors.Join(u.Write(ctx, 0), sendDone(ctx, u)))
				w.wantFile(0, 0)
				if n := w.front.Vat().DeadLetters(); n != 1 {
					w.Errorf("there are %d dead letters, want the message", n)
				}
			})
		})
	}
}

func TestOneWayItemIsItem(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		for _, oneWay := range []func(context.Context) context.Context{vat.OneWay, vat.TryOneWay} {
			u := w.open(w.front)
			ctx, cancel := context.WithCancel(w.Context())
			fixture.Check(w.T, generated(oneWay(ctx), u).send(1, 2, 0, 3))
			cancel() // It doesn't affect one-way items.
			w.wantFull("WaitStreaming", u.WaitStreaming(w.Context()))
			w.wantFile(2, 0)
		}
	})
}

func TestStreamGoesOnAfterRefusedTry(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		w.offer("a", "sink", w.actorOf("a", writer{file: &w.file}))
		ctx, sent := w.Context(), uint32(0)
		u := w.lookup(w.front, "sink")
		var err error
		for ; err == nil && sent < 10_000; sent++ {
			err = u.Write(vat.TryOneWay(ctx), 1)
		}
		if !errors.Is(err, vat.NotRun) {
			w.Fatalf("Write() = %v, want a refusal", err)
		}
		if count, err := u.Done(ctx); err != nil || count != sent-1 {
			w.Errorf("Done() = %d, %v; want %d", count, err, sent-1)
		}
	})
}

func TestRestartedActorIsAnotherInstance(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		ctx, actor := w.Context(), w.actorOf("a", writer{file: &w.file})
		fixture.Check(w.T, vatwork.Publish(ctx, w.Node("a"), "file", actor))
		for _, at := range []*vatwork.Node{w.front, w.Node("a")} {
			item, call, message, complete := w.open(at), w.open(at), w.open(at), generated(ctx, w.open(at))
			w.wantWhole("the first upload", complete, 1, 2, 3, 4)
			fixture.Check(w.T, errors.Join(item.Write(ctx, 1), call.Write(ctx, 1), message.Write(ctx, 1)))
			w.wantFile(3, 0)
			fixture.Check(w.T, vat.Restart(ctx, w.Node("a").Vat(), actor))
			fixture.Check(w.T, errors.Join(item.Write(ctx, 2), sendDone(ctx, message)))
			w.wantMoved("WaitStreaming after an item", item.WaitStreaming(ctx))
			w.wantMoved("Done", errorOfDone(ctx, call))
			w.wantMoved("another Done", errorOfDone(ctx, call))
			w.wantMoved("WaitStreaming after a call", call.WaitStreaming(ctx))
			w.wantFile(0, 0)
			for _, u := range []upload{generated(ctx, item), generated(ctx, call), complete} {
				w.wantWhole("the next upload", u, 1, 2, 3, 4)
			}
		}
	})
}

// Enough items to be batched, and new references from At.
func TestBatchesToMovedDurableObject(t *testing.T) {
	simulateFile(t, durable, func(w *world) {
		ctx, at := w.Context(), func() twoparty.Upload { return w.open(w.front) }
		for range 50 {
			fixture.Check(w.T, at().Write(ctx, 1))
		}
		time.Sleep(5 * time.Second)
		w.serveFiles("b")
		fixture.Check(w.T, w.Node("a").Close())
		w.wantMoved("Done", errorOfDone(ctx, at()))
		w.wantFile(50, 0)
	})
}

// SendAll sends a whole log across a move, and then reports that.
func TestSendAllGoesOnAfterMove(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		var stored atomic.Int32
		ctx := w.Context()
		for node, option := range map[string]vatwork.PublishOption{"a": vatwork.InGroup(), "b": vatwork.AsStandby()} {
			sink := files.SinkFunc(func(context.Context, []byte) error { stored.Add(1); return nil })
			fixture.Check(w.T, vatwork.Publish(ctx, w.Node(node), "log", sink, option))
		}
		log := vatwork.Find[files.Sink](w.front, "log")
		w.wantMoved("SendAll", ref.SendAll(ctx, log.Ref, slices.Values([]int{1, 2, 3, 4, 5, 6}), func(ctx context.Context, n int) error {
			if time.Sleep(time.Second); n == 4 {
				_ = w.Node("a").Close()
			}
			return log.Write(ctx, nil)
		}))
		if stored.Load() != 6 {
			w.Errorf("the log has %d of 6 items", stored.Load())
		}
	})
}
