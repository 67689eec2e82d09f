package streams_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/tests/twoparty"
	"github.com/vatwork/vatwork/vat"
)

// This file is about who gets the error of a stream.

var plainFile = receivers[0].kind

func (w *world) wantFull(what string, err error) {
	w.Helper()
	if err == nil || !strings.Contains(err.Error(), diskFull) {
		w.Errorf("%s = %v, want the error of the item", what, err)
	}
}

// aside runs f on a new goroutine, and waits for it.
func aside(f func()) {
	var one sync.WaitGroup
	one.Go(f)
	one.Wait()
}

func errorOfDone(ctx context.Context, u twoparty.Upload) error {
	_, err := u.Done(ctx)
	return err
}

// Another goroutine takes the reference's error first, in each way.
func TestEachGoroutineGetsItsError(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		ctx := w.Context()
		ends := map[string]func(twoparty.Upload) error{
			"Done":          func(u twoparty.Upload) error { return errorOfDone(ctx, u) },
			"WaitStreaming": func(u twoparty.Upload) error { return u.WaitStreaming(ctx) },
			"Write":         func(u twoparty.Upload) error { return u.Write(ctx, 1) },
			"Start":         func(u twoparty.Upload) error { return vat.Start(ctx, u.WaitStreaming)() },
			"Feed":          func(u twoparty.Upload) error { return w.lookup(w.front, "store").Feed(ctx, u) },
		}
		for theirs, take := range ends {
			for own, end := range ends {
				u := w.open(w.front)
				fixture.Must(u.Done(ctx))
				aside(func() { fixture.Check(w.T, u.Write(ctx, 0)) })
				fixture.Check(w.T, u.Write(ctx, 1)) // The host drops it.
				time.Sleep(time.Second)
				aside(func() { w.wantFull(theirs, take(u)) })
				w.wantFull(own+" after another goroutine's "+theirs, end(u))
				_ = u.WaitStreaming(ctx)
				w.file.take()
				w.wantWhole("the next upload", generated(ctx, u), 1, 2, 3, 4)
			}
		}
	})
}

// Small items of several goroutines share a batch.
func TestGoroutinesInOneBatchGetTheirErrors(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		ctx, u := w.Context(), w.open(w.front)
		w.wantWhole("the first upload", generated(ctx, u), 1, 2, 3, 4)
		fixture.Check(w.T, generated(ctx, u).send(1, 2, 3, 0, 4, 5))
		var all sync.WaitGroup
		for range 20 {
			all.Go(func() {
				err := u.Write(ctx, 1)
				time.Sleep(2 * time.Second)
				w.wantFull("a goroutine's upload", errors.Join(err, u.WaitStreaming(ctx)))
			})
		}
		w.wantFull("WaitStreaming", u.WaitStreaming(ctx))
		all.Wait()
	})
}

// Go reuses the descriptor of a goroutine that has ended. Its successor doesn't inherit an error.
func TestNewGoroutineStartsOver(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		ctx, u := w.Context(), w.open(w.front)
		write := onNewGoroutine(generated(ctx, u).write)
		for range 20 {
			w.wantFull("the first attempt", errors.Join(write(0), u.WaitStreaming(ctx)))
			fixture.Check(w.T, errors.Join(write(1), u.WaitStreaming(ctx)))
		}
	})
}

// A relaying object writes in one method, and ends the upload in another. These run on any goroutine.
type relaying struct {
	twoparty.UploadServer
	to func() twoparty.Upload
}

func (r relaying) Write(ctx context.Context, n uint32) error { return r.to().Write(ctx, n) }

func (r relaying) Done(ctx context.Context) (uint32, error) {
	count, err := r.to().Done(ctx)
	if err != nil {
		_ = r.to().WaitStreaming(ctx)
	}
	return count, err
}

func TestAtContinuesStream(t *testing.T) {
	simulateFile(t, durable, func(w *world) {
		ctx, at := w.Context(), func() twoparty.Upload { return w.open(w.front) }
		actor := w.actorOf("front", relaying{to: at})
		for name, u := range map[string]upload{
			"goroutine": {
				func(n uint32) error { return at().Write(ctx, n) },
				func() (uint32, error) { return at().Done(ctx) },
				func() error { return at().WaitStreaming(ctx) },
			},
			"actor": generated(ctx, actor),
		} {
			w.wantFailure(uploader{name: name}, u, diskFull, 1, 0, 2)
			w.wantWhole(name, u, 1, 2, 3, 4)
		}

		first, second := at(), at()
		fixture.Check(w.T, errors.Join(first.Write(ctx, 0), second.Write(ctx, 1)))
		aside(func() { fixture.Must(at().Done(ctx)) })
		w.wantFull("Done on the first reference", errorOfDone(ctx, first))
		w.wantFull("Done on the second reference", errorOfDone(ctx, second))
	})
}

// A poller's calls succeed in the middle of an upload, and one takes the error of the move.
func TestPollerHidesNoMove(t *testing.T) {
	simulateFile(t, named, func(w *world) {
		ctx := w.Context()
		w.offer("front", "lender", plainObject(writer{next: w.open(w.front)}))
		all := []twoparty.Upload{w.open(w.front), w.open(w.front), w.lookup(w.Node("store"), "lender").Open(ctx)}
		for _, u := range all {
			fixture.Check(w.T, u.Write(ctx, 1))
			aside(func() { fixture.Must(u.Done(ctx)) })
			fixture.Check(w.T, u.Write(ctx, 2))
		}
		aside(func() { fixture.Must(all[0].Done(ctx)) })
		fixture.Check(w.T, w.Node("a").Close())
		time.Sleep(5 * time.Second)
		for i, u := range all {
			aside(func() { _, _ = u.Done(ctx) })
			if err := errorOfDone(ctx, u); !errors.Is(err, vat.StreamMoved) || errors.Is(err, vat.NotRun) {
				w.Errorf("Done() on reference %d = %v, want StreamMoved", i, err)
			}
			w.wantMoved("WaitStreaming", u.WaitStreaming(ctx))
			w.file.take()
			w.wantWhole(fmt.Sprint("the next upload on reference ", i), generated(ctx, u), 1, 2, 3, 4)
		}
	})
}

// The connection breaks between two items, and the name still leads to the same object.
func TestReconnectingIsNoMove(t *testing.T) {
	simulateFile(t, named, func(w *world) {
		u := generated(w.Context(), w.open(w.front))
		fixture.Check(w.T, u.send(1, 2))
		time.Sleep(time.Second)
		w.Reset("front")
		time.Sleep(5 * time.Second)
		w.wantWhole("the upload", u, 3, 4)
	})
}

func TestStreamSpreadOverGroup(t *testing.T) {
	longtests.Extra(t)
	simulateFile(t, balanced, func(w *world) {
		w.offer("store", "file", plainObject(writer{file: &w.file}), vatwork.InGroup())
		for _, s := range uploaders {
			u := s.prepare(w)()
			fixture.Check(w.T, u.send(1))
			time.Sleep(5 * time.Second) // until it knows both members
			w.wantFailure(s, u, hasMoved, 2, 3, 4)
		}
		u := w.open(w.front)
		fixture.Must(u.Done(w.Context()))
		time.Sleep(5 * time.Second)
		fixture.Check(w.T, generated(w.Context(), u).send(1, 2, 3, 4))
		w.wantMoved("WaitStreaming", u.WaitStreaming(w.Context()))
	})
}

func TestProgramsRelay(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		v := w.front.Vat()
		x, relay := vat.NewRelay[twoparty.Upload](v)
		u := generated(w.Context(), x)
		relay.Connect(vat.ToClient(v, w.open(w.front)))
		fixture.Check(w.T, u.send(1, 2))
		relay.Connect(relay.Hold())
		w.wantWhole("after a pause", u, 3, 4)
		fixture.Check(w.T, errors.Join(u.send(1, 2), x.WaitStreaming(w.Context())))
		relay.Hold().Release()
		relay.Connect(vat.ToClient(v, plainObject(writer{file: &w.file})))
		w.wantFailure(uploader{name: "another object"}, u, hasMoved, 3, 4)
	})
}

func TestUnreportedFailureIsDeadLetter(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		ctx := w.Context()
		late, early, reported := w.open(w.front), w.open(w.front), w.open(w.front)
		fixture.Check(w.T, errors.Join(late.Write(ctx, 0), early.Write(ctx, 0), reported.Write(ctx, 0)))
		early.Release()
		w.wantFull("Done", errorOfDone(ctx, reported))
		time.Sleep(time.Second)
		late.Release()
		reported.Release()
		if time.Sleep(time.Second); w.front.Vat().DeadLetters() != 2 {
			w.Errorf("there are %d dead letters, want 2", w.front.Vat().DeadLetters())
		}
	})
}

func TestStopReportsUnreportedFailure(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		ctx := w.Context()
		kept, reported := w.open(w.front), w.open(w.front)
		fixture.Check(w.T, errors.Join(kept.Write(ctx, 0), reported.Write(ctx, 0)))
		w.wantFull("Done", errorOfDone(ctx, reported))
		fixture.WantError(w.T, w.front.Close(), diskFull)
		if n := w.front.Vat().DeadLetters(); n != 1 {
			w.Errorf("there are %d dead letters after the stop, want 1", n)
		}
		kept.Release()
		reported.Release()
		if time.Sleep(time.Second); w.front.Vat().DeadLetters() != 1 {
			w.Errorf("there are %d dead letters, want 1", w.front.Vat().DeadLetters())
		}
	})
}

type counted struct {
	writer
	ended *atomic.Int32
}

func (c counted) Shutdown() { c.ended.Add(1) }

func TestFailedReferenceIsCollected(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		var ended atomic.Int32
		w.offer("a", "maker", plainObject(lender{open: func(ctx context.Context) (twoparty.Upload, error) {
			return vat.Give(ctx, plainObject(counted{writer{file: &w.file}, &ended})), nil
		}}))
		for range 10 {
			u := w.lookup(w.front, "maker").Open(w.Context())
			w.wantFull("the upload", errors.Join(u.Write(w.Context(), 0), errorOfDone(w.Context(), u)))
		}
		for i := 0; i < 20 && ended.Load() < 9; i++ {
			runtime.GC()
			time.Sleep(30 * time.Second)
		}
		if n := ended.Load(); n < 9 {
			w.Errorf("%d of 10 uploads were shut down", n)
		}
	})
}

// One goroutine writes, a second one takes the reference's error, and a third one closes the writer.
func TestStreamWriterKeepsItsError(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		ctx := w.Context()
		fixture.Check(w.T, vatwork.Publish(ctx, w.Node("a"), "sink", files.SinkFunc(func(context.Context, []byte) error { return errors.New(diskFull) })))
		sink := vatwork.Find[files.Sink](w.front, "sink")
		out := vat.StreamWriter(ctx, sink)
		fixture.Must(out.Write([]byte("chunk")))
		aside(func() { w.wantFull("WaitStreaming", sink.WaitStreaming(ctx)) })
		aside(func() { w.wantFull("Close", out.Close()) })
		w.wantFull("another Close", out.Close())
	})
}

// The host is lost with the items. Repeating the whole upload works, but repeating the final call must not.
func TestRetryNeedsWholeStream(t *testing.T) {
	for _, isWhole := range []bool{true, false} {
		t.Run(fmt.Sprint(isWhole), func(t *testing.T) {
			simulateFile(t, named, func(w *world) {
				x := w.open(w.front)
				u := generated(w.Context(), x)
				fixture.Must(u.done())
				w.Partition("a")
				if !isWhole {
					fixture.Check(w.T, u.send(1, 2))
				}
				err := vat.Retry(w.Context(), func() (err error) {
					if isWhole {
						_ = x.WaitStreaming(w.Context()) // It ends the failed attempt.
						fixture.Check(w.T, u.send(1, 2))
					}
					_, err = u.done()
					return err
				})
				if (err == nil) != isWhole {
					w.Errorf("with the items in the attempt: %v, Retry() = %v", isWhole, err)
				}
			})
		})
	}
}

// TestRetryOfWaitStreaming checks that Retry repeats a failed WaitStreaming only if the same attempt has sent the failed items.
func TestRetryOfWaitStreaming(t *testing.T) {
	for _, isWhole := range []bool{true, false} {
		t.Run(fmt.Sprint(isWhole), func(t *testing.T) {
			simulateFile(t, named, func(w *world) {
				ctx, x := w.Context(), w.open(w.front)
				u := generated(ctx, x)
				fixture.Check(w.T, errors.Join(u.send(1, 2), x.WaitStreaming(ctx)))
				w.Partition("a")
				if !isWhole {
					fixture.Check(w.T, u.send(3, 4))
				}
				attempts := 0
				err := vat.Retry(ctx, func() error {
					if attempts++; isWhole {
						fixture.Check(w.T, u.send(3, 4))
					}
					return x.WaitStreaming(ctx)
				})
				if (err == nil) != isWhole || (attempts > 1) != isWhole {
					w.Errorf("with the items in the attempt: %v, Retry() = %v after %d attempts", isWhole, err, attempts)
				}
			})
		})
	}
}

// A gateway without the schema refuses items itself while the name has no host.
func TestItemRefusedByGateway(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		w.open = func(at vatwork.Finder) twoparty.Upload { return vatwork.Find[twoparty.Upload](at, "late") }
		u := standard(false, false)(w)()
		time.Sleep(time.Second)
		for range vat.DefaultLimits().Pipelined + 10 {
			fixture.Check(w.T, u.write(1))
		}
		time.Sleep(time.Second)
		w.offer("a", "late", plainObject(writer{file: &w.file, goes: true}))
		time.Sleep(10 * time.Second)
		w.wantFailure(uploader{name: "two-party"}, u, "Pipelined")
	})
}

// A gateway without the schema doesn't take a failed ordinary call for an item.
func TestGatewayGoesOnAfterOrdinaryFailure(t *testing.T) {
	simulateFile(t, named, func(w *world) {
		u := standard(false, false)(w)()
		time.Sleep(time.Second)
		w.Partition("a")
		if _, err := u.done(); err == nil {
			w.Error("a call to a lost host has succeeded")
		}
		w.file.take()
		w.wantWhole("the upload", u, 1, 2, 3, 4)
	})
}

// go-capnp's client keeps its error for good. A new client for the same object starts over, although both share a hook.
func TestNewClientStartsOver(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		x := w.open(w.front)
		for _, n := range []uint32{0, 1, 0, 1} {
			c := vat.ToClient(w.front.Vat(), x)
			defer c.Release()
			for range 3 {
				_ = c.SendStreamCall(w.Context(), request(0, n))
			}
			if err := c.WaitStreaming(); (err != nil) != (n == 0) {
				w.Errorf("WaitStreaming() = %v after item %d", err, n)
			}
			time.Sleep(time.Second)
		}
	})
}

// The host never sees an item that an interceptor has refused.
func TestItemRefusedByInterceptor(t *testing.T) {
	simulateFile(t, plainFile, func(w *world) {
		refuse := func(ctx context.Context, call vat.ClientCall, next func(context.Context) error) error {
			if call.Stream != nil {
				return errors.New(diskFull)
			}
			return next(ctx)
		}
		node := w.Start("refusing", quiet, func(c *vatwork.Config) { c.ClientInterceptors = []vat.ClientInterceptor{refuse} })
		w.wantFailure(uploader{name: "generated"}, generated(w.Context(), w.open(node)), diskFull, 1)
		c := vat.ToClient(node.Vat(), w.open(node))
		defer c.Release()
		write := func(n uint32) error { return c.SendStreamCall(w.Context(), request(0, n)) }
		w.wantFailure(uploader{name: "capnpc-go"}, upload{write, w.finalCall(c, capnp.Client{}), nil}, diskFull, 1)
	})
}
