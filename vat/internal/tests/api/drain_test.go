package api

import (
	"context"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/vat"
)

// plainIn returns a plain object whose calls go through the troupe's vat.
func (tr *troupe) plainIn(update func(context.Context, uint32) error) ticker.Subscriber {
	x := ticker.SubscriberFunc(update)
	vat.ToClient(tr.vat, x).Release()
	tr.Cleanup(x.Release)
	return x
}

// slowCounter returns a method that takes a second, and counts its calls.
func slowCounter(n *atomic.Int32) func(context.Context, uint32) error {
	return func(context.Context, uint32) error {
		time.Sleep(time.Second)
		n.Add(1)
		return nil
	}
}

func (tr *troupe) shutDownVat() {
	tr.Helper()
	tr.at("alice").closed = true
	if err := tr.vat.Shutdown(tr.Context()); err != nil {
		tr.Errorf("Shutdown() = %v", err)
	}
}

// TestShutdownDrainsPlainObject runs the one-way messages of a plain object, whichever way they took to its mailbox.
func TestShutdownDrainsPlainObject(t *testing.T) {
	for _, way := range []string{"batch", "direct call", "loop"} {
		t.Run(way, func(t *testing.T) {
			onStage(t, func(tr *troupe) {
				var ran atomic.Int32
				x, ctx := tr.plainIn(slowCounter(&ran)), tr.Context()
				switch way {
				case "direct call":
					ctx = vat.WithMetadata(ctx, "key", "value")
				case "loop":
					front, relay := vat.NewRelay[ticker.Subscriber](tr.vat)
					relay.Connect(vat.ToClient(tr.vat, x))
					defer front.Release()
					x = front
				}
				for range 20 {
					if err := x.Update(vat.OneWay(ctx), 0); err != nil {
						tr.Fatal(err)
					}
				}
				if tr.shutDownVat(); ran.Load() != 20 {
					tr.Errorf("%d of 20 messages ran before Shutdown returned", ran.Load())
				}
			})
		})
	}
}

// TestShutdownWaitsForMessagesAfterGo lets one-way messages finish that have left the mailbox by calling Go.
func TestShutdownWaitsForMessagesAfterGo(t *testing.T) {
	for _, kind := range []string{"plain", "actor", "pool"} {
		onStage(t, func(tr *troupe) {
			var finished atomic.Int32
			write := updater(func(ctx context.Context, _ uint32) error {
				vat.Go(ctx)
				if time.Sleep(time.Second); ctx.Err() == nil {
					finished.Add(1)
				}
				return nil
			})
			construct := func(context.Context, vat.Actor) (ticker.SubscriberServer, error) { return write, nil }
			x := tr.plainIn(write)
			switch kind {
			case "actor":
				x, _ = vat.SpawnActor[ticker.Subscriber](tr.vat, ticker.SubscriberMethods, construct)
			case "pool":
				x, _ = vat.SpawnPool[ticker.Subscriber](tr.vat, 2, ticker.SubscriberMethods, construct)
			}
			defer x.Release()
			for range 20 {
				_ = x.Update(vat.OneWay(tr.Context()), 0)
			}
			synctest.Wait()
			if tr.shutDownVat(); finished.Load() != 20 {
				t.Errorf("%s: %d of 20 messages finished before Shutdown returned", kind, finished.Load())
			}
		})
	}
}

// TestReleasedReceiverIsFreed checks that a vat doesn't keep a plain object in memory for the sake of its shutdown.
func TestReleasedReceiverIsFreed(t *testing.T) {
	onStage(t, func(tr *troupe) {
		var ran atomic.Bool
		state := func() weak.Pointer[[64]byte] {
			state := new([64]byte)
			x := ticker.SubscriberFunc(func(context.Context, uint32) error { state[0]++; ran.Store(true); return nil })
			defer x.Release()
			vat.ToClient(tr.vat, x).Release()
			if err := x.Update(vat.OneWay(tr.Context()), 0); err != nil {
				t.Error(err)
			}
			return weak.Make(state)
		}()
		for i := 0; i < 10 && state.Value() != nil; i++ {
			time.Sleep(time.Second)
			runtime.GC()
		}
		if !ran.Load() {
			t.Error("the message didn't run, so the vat had no reason to track the object")
		}
		if state.Value() != nil {
			t.Error("the object is still in memory")
		}
	})
}

// A leaving actor sends a one-way message in its Shutdown.
type leaving struct {
	sleeper
	to ticker.Subscriber
}

func (f leaving) Shutdown() { _ = f.to.Update(vat.OneWay(context.Background()), 0) }

// TestShutdownDrainsLastMessages passes a message from a plain object to an actor, and one from an actor's Shutdown to a
// plain object. A slow object gets all the time that it needs.
func TestShutdownDrainsLastMessages(t *testing.T) {
	onStage(t, func(tr *troupe) {
		var ran atomic.Int32
		last, x := tr.plainIn(slowCounter(&ran)), tr.mustSpawn(role{name: "x"})
		leaver, _ := vat.Spawn[ticker.Subscriber](tr.vat, ticker.SubscriberMethods,
			func() ticker.SubscriberServer { return leaving{to: last} })
		defer leaver.Release()
		first := tr.plainIn(func(ctx context.Context, price uint32) error {
			time.Sleep(time.Second)
			return ticker.Subscriber(x).Update(vat.OneWay(ctx), price)
		})
		_ = first.Update(vat.OneWay(tr.Context()), 7)
		var late atomic.Bool
		stuck := tr.plainIn(func(context.Context, uint32) error {
			time.Sleep(time.Minute)
			late.Store(true)
			return nil
		})
		_ = stuck.Update(vat.OneWay(tr.Context()), 0)
		if tr.shutDownVat(); !late.Load() {
			t.Error("Shutdown has not waited for the slow object")
		}
		if ran.Load() != 1 {
			t.Error("the message of the actor's Shutdown has not run")
		}
		tr.puppet("x").wantPrices(7)
	})
}

// TestShutdownFlushesBatches shuts a sender down right after it has sent, while its batches wait for the loop or the peer.
func TestShutdownFlushesBatches(t *testing.T) {
	onStage(t, func(tr *troupe) {
		bob := tr.troupe("bob")
		x := bob.from("alice", bob.mustSpawn(role{name: "x"}))
		warmUp(tr, x)
		send(tr, x, slices.Concat([]uint32{slowPrice}, countTo(2000))...)
		tr.shutDownVat()
		bob.puppet("x").wantPrices(countTo(2000)...)
	})
}
