package api

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	rpccp "capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

const featureBundledItems transport.Features = 1 << vatnet.Feature_bundledItems

// TestBundledItemsAreItems sends single items on a busy link. They must do the same in a bundle as to a peer that takes none there.
func TestBundledItemsAreItems(t *testing.T) {
	for name, f := range map[string]func(*busyLink){
		"context": itemHasContext, "failure": itemFails, "cancel": itemIsCanceled, "timeout": itemTimesOut, "tail": itemEndsInTail,
	} {
		t.Run(name, func(t *testing.T) {
			var logs []string
			for _, missing := range []transport.Features{featureBundledItems, 0} {
				onBusyLink(t, func(l *busyLink) {
					f(l)
					time.Sleep(time.Second)
					logs = append(logs, l.takeLog())
					if got, want := l.bundles.Load() > 0, missing == 0 && engine.HasFastPath(); got != want {
						l.Errorf("alice has read bundles: %v, want %v", got, want)
					}
				}, []option{withoutFeature(missing)}, nil)
			}
			if logs[0] != logs[1] || logs[0] == "" {
				t.Errorf("without bundles: %s\nwith bundles:    %s", logs[0], logs[1])
			}
		})
	}
}

func itemHasContext(l *busyLink) {
	x := l.sink(func(ctx context.Context, _ capnp.Struct) error {
		deadline, _ := ctx.Deadline()
		l.note(fmt.Sprint(max(time.Until(deadline), 0), vat.Metadata(ctx)))
		return nil
	})
	ctx, cancel := context.WithTimeout(l.Context(), time.Minute)
	defer cancel()
	for _, ctx := range []context.Context{ctx, vat.WithMetadata(ctx, "key", "value"), l.Context()} {
		l.check(x.Write(ctx, nil))
		time.Sleep(time.Second)
	}
	l.check(x.WaitStreaming(ctx))
}

func itemFails(l *busyLink) {
	x := l.sink(func(context.Context, capnp.Struct) error {
		l.note("ran")
		time.Sleep(time.Second)
		return gameOver
	})
	for range 3 {
		l.check(x.Write(l.Context(), nil))
		time.Sleep(100 * time.Millisecond)
	}
	l.note(fmt.Sprint(x.WaitStreaming(l.Context())))
}

// sendStuckItem sends an item whose method waits for the end of its context, and logs what becomes of it.
func sendStuckItem(ctx context.Context, l *busyLink) {
	x := l.sink(func(ctx context.Context, _ capnp.Struct) error {
		<-ctx.Done()
		time.Sleep(time.Second)
		l.note("ended")
		return ctx.Err()
	})
	l.check(x.Write(ctx, nil))
	l.note(fmt.Sprint(x.WaitStreaming(l.Context())))
	time.Sleep(time.Minute)
}

func itemIsCanceled(l *busyLink) {
	ctx, cancel := context.WithCancel(l.Context())
	time.AfterFunc(time.Second, cancel)
	sendStuckItem(ctx, l)
}

func itemTimesOut(l *busyLink) {
	ctx, cancel := context.WithTimeout(l.Context(), 10*time.Second)
	defer cancel()
	sendStuckItem(ctx, l)
}

// itemEndsInTail has two items whose tail calls are open at once. The second one fails.
func itemEndsInTail(l *busyLink) {
	calls := 0
	next := ticker.SubscriberFunc(func(context.Context, uint32) error {
		time.Sleep(time.Second)
		if calls++; calls == 2 {
			return gameOver
		}
		return nil
	})
	x := l.sink(func(ctx context.Context, _ capnp.Struct) error { return next.Update(vat.Tail(ctx), 0) })
	for range 2 {
		l.check(x.Write(l.Context(), nil))
		time.Sleep(100 * time.Millisecond)
	}
	err := x.WaitStreaming(l.Context())
	l.note(fmt.Sprint(errors.Is(err, gameOver), calls))
	if !errors.Is(err, gameOver) {
		l.Errorf("WaitStreaming() = %v, want the error of the tail call", err)
	}
}

// A shortFile streams the items 1 to 16.
type shortFile struct{ files.FileServer }

func (shortFile) Read(ctx context.Context, to files.Sink) error {
	defer to.Release()
	vat.Go(ctx)
	for item := range byte(16) {
		if err := to.Write(ctx, []byte{item + 1}); err != nil {
			return err
		}
	}
	return nil
}

// TestShortStreamIsBatched has carol pass alice's objects to bob, who sends 16 items to each before the handoff has ended.
func TestShortStreamIsBatched(t *testing.T) {
	inWorld(t, func(w *world) {
		own, err := vat.Spawn[greeting.Greeter](w.at("bob").Vat, files.FileMethods, func() files.FileServer { return shortFile{} })
		if err != nil {
			w.Fatal(err)
		}
		defer own.Release()
		file, alice := files.File(w.troupe("bob").from("carol", own)), w.troupe("alice")
		var calls atomic.Int32
		alice.vat.Observe(vat.Observer{Messages: []rpccp.Message_Which{rpccp.Message_Which_call}, Tap: func(vat.TapEvent) { calls.Add(1) }})
		fewest := 16
		for range 20 { // How many items join a batch depends on the scheduler, and the first stream measures the distance.
			got := new(tape)
			sink := got.spawn(w, "alice")
			to := files.Sink(alice.from("carol", sink))
			sink.Release()
			calls.Store(0)
			if err := file.Read(w.Context(), to); err != nil {
				w.Fatal(err)
			}
			got.want(w, 1, 16)
			fewest = min(fewest, int(calls.Load()))
		}
		if fewest > 4 && engine.HasFastPath() {
			w.Errorf("each stream of 16 items took at least %d calls, want at most 4", fewest)
		}
	}, "alice", "bob", "carol")
}
