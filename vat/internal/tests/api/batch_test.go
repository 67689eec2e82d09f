package api

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/kernel"
)

// warmUp sends enough one-way messages for a reference to find out whether its object takes batches.
func warmUp(tr *troupe, x greeting.Greeter) {
	send(tr, x, slowPrice, slowPrice, slowPrice)
	time.Sleep(4 * time.Second)
}

// callsWhileBusy runs send while v's event loop is held in a turn, and returns the number of calls that carry what it
// has sent. In an idle vat, that number would depend on the scheduler. x is any remote reference of v. send must not wait.
func callsWhileBusy(tr *troupe, v *vat.Vat, x greeting.Greeter, send func()) int {
	var calls atomic.Int32
	isHeld, resume := make(chan struct{}), make(chan struct{})
	replace := v.Observe(vat.Observer{Messages: []rpc.Message_Which{rpc.Message_Which_call}, Tap: func(vat.TapEvent) {
		if calls.Add(1) == 1 {
			close(isHeld)
			<-resume
		}
	}})
	defer replace(vat.Observer{})
	go x.Greet(tr.Context(), "") // Only the turn that sends this call matters.
	<-isHeld
	send()
	close(resume)
	synctest.Wait()
	return int(calls.Load()) - 1
}

// TestBatchesOnTheWire sends messages in few calls, unless the peer lacks the feature. Failures keep their details.
func TestBatchesOnTheWire(t *testing.T) {
	for _, features := range []transport.Features{transport.AllFeatures, transport.AllFeatures &^ (1 << vatnet.Feature_batches)} {
		inWorld(t, func(w *world) {
			w.start("alice", func(_ *vat.Config, cfg *transport.Config) { cfg.Features = features })
			tr, bob := w.troupe("alice"), w.at("bob").Vat
			x := tr.from("bob", tr.mustSpawn(role{name: "x"}))
			warmUp(tr, x)
			dead, prices := observeDeadLetters(bob), countTo(5000)
			calls := callsWhileBusy(tr, bob, x, func() { send(tr, x, append(prices[:20:20], failPrice)...) })
			if isBatched := calls == 1; isBatched != (features == transport.AllFeatures && engine.HasFastPath()) {
				t.Errorf("with the features %b, 21 messages took %d calls", features, calls)
			}
			send(tr, x, prices[20:]...)
			if d := <-dead; !errors.Is(d.Err, gameOver) || !strings.Contains(d.Err.Error(), "Subscriber.update at alice") {
				t.Errorf("the dead letter has %v", d.Err)
			}
			tr.puppet("x").wantPrices(prices...)
		}, "bob")
	}
}

// TestMessagesWithinBatch has messages in one batch that fail, panic, exit, call Go and stop the actor.
func TestMessagesWithinBatch(t *testing.T) {
	byEachRoute(t, func(t *testing.T, tr *troupe, sender *vat.Vat, x greeting.Greeter) {
		warmUp(tr, x)
		first := tr.puppet("x")
		send(tr, x, slowPrice, slowPrice, slowPrice, 1, failPrice, 2, goPrice, 3, panicPrice, 4, exitPrice, 5, 6, stopPrice, 7, 8)
		time.Sleep(time.Minute)
		first.wantPrices(1, 2, 3)
		tr.puppet("x").wantPrices(5, 6)
		if n := sender.DeadLetters(); n != 6 { // fail, the canceled Go, panic, exit, 7 and 8
			t.Errorf("%d dead letters, want 6", n)
		}
	})
}

// TestBatchesFollowRelay moves a relay from a host that takes batches to a local object, while messages are on their way.
func TestBatchesFollowRelay(t *testing.T) {
	onStage(t, func(tr *troupe) {
		bob := tr.troupe("bob")
		x, relay := vat.NewRelay[greeting.Greeter](bob.vat)
		defer relay.End(gameOver)
		relay.Connect(vat.ToClient(bob.vat, tr.from("bob", tr.mustSpawn(role{name: "x"}))))
		warmUp(tr, x)
		send(tr, x, countTo(1000)...)
		relay.Hold().Release()
		send(tr, x, countTo(1000)...)
		synctest.Wait()
		relay.Connect(vat.ToClient(bob.vat, bob.mustSpawn(role{name: "x"})))
		time.Sleep(time.Second)
		tr.puppet("x").wantPrices(countTo(1000)...)
		bob.puppet("x").wantPrices(countTo(1000)...)
	})
}

// TestBatchesOfLostSender drops the messages of a sender that is gone, and cancels the one that runs.
func TestBatchesOfLostSender(t *testing.T) {
	onStage(t, func(tr *troupe) {
		own := tr.mustSpawn(role{name: "x"})
		x := tr.from("bob", own)
		warmUp(tr, x)
		send(tr, x, slowPrice, slowPrice, slowPrice, goPrice, slowPrice, 1, 2)
		time.Sleep(3500 * time.Millisecond)
		tr.at("bob").close()
		tr.wantLog("canceled")
		tr.wantAnswer(own, "x#1")
		tr.puppet("x").wantPrices()
		if n := tr.at("bob").DeadLetters(); n < 4 {
			t.Errorf("the sender has %d dead letters, want at least 4", n)
		}
	})
}

// A hoarder keeps the contexts and the data of its messages.
type hoarder struct {
	contexts []context.Context
	sizes    []int
}

func (k *hoarder) Write(ctx context.Context, data []byte) error {
	if time.Sleep(time.Millisecond); strings.Count(string(data), "x") == len(data) {
		k.contexts, k.sizes = append(k.contexts, ctx), append(k.sizes, len(data))
	}
	return nil
}

// TestContextsOfBatch keeps the contexts of messages of many sizes. They end with their methods, and still know their actor.
func TestContextsOfBatch(t *testing.T) {
	inWorld(t, func(w *world) {
		k := new(hoarder)
		x, _ := vat.Spawn[files.Sink](w.at("alice").Vat, files.SinkMethods, func() files.SinkServer { return k }, vat.Named("k"))
		for size := range 1100 {
			_ = postData(x, vat.OneWay(w.Context()), []byte(strings.Repeat("x", size)))
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		for i, ctx := range k.contexts {
			vat.Go(ctx) // too late to have an effect
			if <-ctx.Done(); ctx.Err() == nil || vat.ActorOf(ctx).Name() != "object/k" || k.sizes[i] != i {
				t.Fatalf("message %d has %d bytes, and its context has %v", i, k.sizes[i], ctx.Err())
			}
		}
		if len(k.contexts) != 1100 {
			t.Errorf("%d of 1100 messages arrived intact", len(k.contexts))
		}
	}, "alice")
}

// TestBatchesOfHostilePeer sends batches that are malformed, and one that would get around a narrowed reference's limit.
func TestBatchesOfHostilePeer(t *testing.T) {
	onStage(t, func(tr *troupe) {
		own, bob := tr.mustSpawn(role{name: "x"}), tr.at("bob").Vat
		deliver := func(x greeting.Greeter, messages string) error {
			c := vat.ToClient(bob, x)
			defer c.Release()
			answer, release := vatnet.Batch(c).Deliver(tr.Context(), func(p vatnet.Batch_deliver_Params) error { return p.SetMessages([]byte(messages)) })
			defer release()
			_, err := answer.Struct()
			return err
		}
		id := ticker.SubscriberMethods(nil, nil)[0].InterfaceID
		header := func(length uint32) string {
			return string(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, id), uint64(length)<<32))
		}
		seven := header(16) + "\x00\x00\x00\x00\x01\x00\x00\x00" + "\x07\x00\x00\x00\x00\x00\x00\x00"
		x := tr.from("bob", own)
		for _, bad := range []string{"short", header(0), header(12) + strings.Repeat("x", 12), header(1<<32 - 8), seven + header(16), strings.Repeat(seven, 257)} {
			tr.wantError("a malformed batch", deliver(x, bad), exc.Failed, "malformed")
		}
		if err := deliver(x, seven+header(8)+strings.Repeat("\xfc", 8)+seven); err != nil { // with a pointer out of bounds
			t.Errorf("a batch with one bad message = %v", err)
		}
		tr.puppet("x").wantPrices(7, 7)

		narrowed, grant, _ := vat.Narrow(tr.Context(), tr.vat, own, vat.MaxCalls(1))
		defer grant.Revoke(tr.Context())
		if err := deliver(tr.from("bob", narrowed), seven+seven); !capnp.IsUnimplemented(err) {
			t.Errorf("a batch on a narrowed reference = %v", err)
		}
		tr.puppet("x").wantPrices(7, 7)
	})
}

// A smallSink checks that it gets the numbers in order, and fails at one of them.
type smallSink struct {
	next, failsAt uint32
	deadline      time.Time
}

func (s *smallSink) Write(ctx context.Context, data []byte) error {
	n := binary.LittleEndian.Uint32(data)
	time.Sleep(time.Microsecond) // so that calls stay in flight
	if s.deadline, _ = ctx.Deadline(); n != s.next || n == s.failsAt {
		return fmt.Errorf("got %d after %d: %w", n, s.next, gameOver)
	}
	s.next++
	return nil
}

// TestBatchesOfStream streams small values in few calls. After a failure, no later value arrives, and the sender gets the error.
func TestBatchesOfStream(t *testing.T) {
	for _, failsAt := range []uint32{1 << 30, 15_000} {
		onStage(t, func(tr *troupe) {
			s := &smallSink{failsAt: failsAt}
			own := files.NewSink(s)
			defer own.Release()
			x := files.Sink(tr.from("bob", greeting.Greeter(own)))
			ctx, cancel := context.WithTimeout(tr.Context(), time.Hour)
			defer cancel()
			var err error
			var n uint32
			writeUpTo := func(end uint32) {
				for ; n < end && err == nil; n++ {
					err = x.Write(ctx, binary.LittleEndian.AppendUint32(nil, n))
				}
			}
			writeUpTo(10) // The reference finds out that the sink takes batches.
			time.Sleep(time.Second)
			calls := callsWhileBusy(tr, tr.at("bob").Vat, tr.from("bob", tr.mustSpawn(role{name: "x"})), func() { writeUpTo(30) })
			if isBatched := calls == 2; isBatched != engine.HasFastPath() { // The first value travels alone.
				t.Errorf("20 values took %d calls", calls)
			}
			writeUpTo(20_000)
			err = x.WaitStreaming(ctx)
			if s.next != min(failsAt, 20_000) || errors.Is(err, gameOver) != (s.next == failsAt) || s.deadline.IsZero() {
				t.Errorf("%d values arrived with the deadline %v, and WaitStreaming() = %v", s.next, s.deadline, err)
			}
			if err != nil && !strings.Contains(err.Error(), "Sink.write at alice: got 15000") {
				t.Errorf("WaitStreaming() = %v, want the error of the value that failed", err)
			}
			time.Sleep(time.Second)
		})
	}
}

// TestBatchStopsAtFailure lets a child's failure escalate while its parent is in the middle of a batch. The rest of the
// batch runs on the parent's next instance, although the old one ends only after the child's slow Shutdown.
func TestBatchStopsAtFailure(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x := tr.mustSpawn(role{name: "p", children: []role{{name: "c", policy: actors.Policy{On: actors.Escalate}}}})
		first := tr.puppet("p")
		tr.endings["p/c"] = "hang"
		tr.begin(x, "second")
		send(tr, x, slowPrice, 1, 2)
		time.Sleep(1500 * time.Millisecond)
		_, _ = tr.tell("p/c", "panic")
		time.Sleep(time.Minute)
		first.wantPrices()
		tr.puppet("p").wantPrices(1, 2)
	})
}

// TestBatchFreesMailboxByMessage lets one actor, and two, pass messages around that fill just over half of each mailbox.
// Messages that have run take no room, even if the rest of their batch still waits.
func TestBatchFreesMailboxByMessage(t *testing.T) {
	for n := 1; n <= 2; n++ {
		onStage(t, func(tr *troupe) {
			ring, hold := make([]ticker.Subscriber, n), make(chan struct{})
			for i := range ring {
				pass := updater(func(ctx context.Context, hops uint32) error {
					if <-hold; hops == 0 {
						return nil
					}
					time.Sleep(time.Millisecond)
					return ring[(i+1)%n].Update(vat.OneWay(ctx), hops-1)
				})
				ring[i], _ = vat.Spawn[ticker.Subscriber](tr.vat, ticker.SubscriberMethods,
					func() ticker.SubscriberServer { return pass }, vat.Admitting(actors.Admission{Calls: 10}))
				defer ring[i].Release()
				_ = ring[i].Update(vat.OneWay(tr.Context()), 0)
				synctest.Wait()
				for range 7 {
					_ = ring[i].Update(vat.OneWay(tr.Context()), 5)
				}
			}
			close(hold)
			time.Sleep(time.Minute)
			if dead := tr.vat.DeadLetters(); dead > 0 {
				t.Errorf("%d messages failed in a ring of %d", dead, n)
			}
		})
	}
}

// An updater is the method of a Subscriber.
type updater func(ctx context.Context, price uint32) error

func (u updater) Update(ctx context.Context, price uint32) error { return u(ctx, price) }

// TestBatchesKeepTheirTargets alternates between two actors of one peer.
func TestBatchesKeepTheirTargets(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x, y := tr.from("bob", tr.mustSpawn(role{name: "x"})), tr.from("bob", tr.mustSpawn(role{name: "y"}))
		warmUp(tr, x)
		warmUp(tr, y)
		for _, price := range countTo(600) {
			send(tr, x, price)
			send(tr, y, 1)
		}
		time.Sleep(time.Second)
		tr.puppet("x").wantPrices(countTo(600)...)
		tr.puppet("y").wantPrices(slices.Repeat([]uint32{1}, 600)...)
	})
}

type nullSink struct{}

func (nullSink) Write(context.Context, []byte) error { return nil }

// BenchmarkBatches reports how many calls carry each value of a stream, which depends on the scheduler.
func BenchmarkBatches(b *testing.B) {
	memory := transport.NewMemory()
	start := func(name string, offer files.Sink) *vat.Vat {
		network, err := memory.Vat(name, transport.Config{})
		if err != nil {
			b.Fatal(err)
		}
		v, err := vat.New(vat.Config{Network: network, Directory: memory, Offer: offer.Ref})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { kernel.Of(v).Abort() })
		return v
	}
	alice, bob := start("alice", files.NewSink(nullSink{})), start("bob", files.Sink{})
	x := vat.FromClient[files.Sink](bob, bob.Bootstrap(b.Context(), alice.ID()))
	defer x.Release()
	var calls atomic.Int64
	bob.Observe(vat.Observer{Messages: []rpc.Message_Which{rpc.Message_Which_call}, Tap: func(vat.TapEvent) { calls.Add(1) }})
	for b.Loop() {
		if err := x.Write(b.Context(), []byte("data")); err != nil {
			b.Fatal(err)
		}
	}
	if err := x.WaitStreaming(b.Context()); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(calls.Load())/float64(b.N), "calls/op")
}
