package api

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

const featureLargeMessages transport.Features = 1 << vatnet.Feature_largeMessages

// warmSink sends enough messages for a reference to find out whether its object takes batches.
func (l *busyLink) warmSink(x files.Sink) files.Sink {
	for range 100 {
		l.check(postData(x, l.oneWay, nil))
	}
	time.Sleep(time.Second)
	return x
}

// TestLargeMessagesAreBatched counts the calls for 20 messages, of which the tenth fails. They share calls only if both vats allow that.
func TestLargeMessagesAreBatched(t *testing.T) {
	smallFrames := func(_ *vat.Config, cfg *transport.Config) { cfg.Limits.MaxMessageBytes = 64 << 10 }
	for name, tt := range map[string]struct {
		size, calls    int
		ofAlice, ofBob []option
	}{
		"2 KiB":        {size: 2 << 10, calls: 1},
		"8 KiB":        {size: 8 << 10, calls: 3},
		"12 KiB":       {size: 12 << 10, calls: 20},
		"older peer":   {size: 2 << 10, calls: 20, ofAlice: []option{withoutFeature(featureLargeMessages)}},
		"small frames": {size: 8 << 10, calls: 20, ofAlice: []option{smallFrames}},
		"short queue":  {size: 2 << 10, calls: 20, ofBob: []option{withLimits(vat.Limits{QueueBytes: 512 << 10})}},
	} {
		t.Run(name, func(t *testing.T) {
			onBusyLink(t, func(l *busyLink) {
				got, dead := new(tape), observeDeadLetters(l.bob)
				x := l.warmSink(files.Sink(l.from("bob", got.spawn(l.world, "alice"))))
				got.before = func(_ context.Context, item byte) error {
					if item == 0 {
						return gameOver
					}
					return nil
				}
				calls := l.whileBobIsBusy(func() {
					for _, item := range []byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 0, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19} {
						l.check(postData(x, l.oneWay, append([]byte{item}, make([]byte, tt.size-1)...)))
					}
				})
				if calls != tt.calls && engine.HasFastPath() {
					t.Errorf("20 messages took %d calls, want %d", calls, tt.calls)
				}
				got.want(l.world, 1, 19)
				if d := receive(l.world, "dead letter", dead); !errors.Is(d.Err, gameOver) || l.bob.DeadLetters() != 1 {
					t.Errorf("%d dead letters, the first with %v", l.bob.DeadLetters(), d.Err)
				}
			}, tt.ofAlice, tt.ofBob)
		})
	}
}

func TestLargeBatchedMessageHasNoReadLimit(t *testing.T) {
	onBusyLink(t, func(l *busyLink) {
		x := l.warmSink(l.sink(func(_ context.Context, params capnp.Struct) (err error) {
			time.Sleep(time.Millisecond)
			for i := 0; i < 5000 && err == nil; i++ {
				_, err = params.Ptr(0)
			}
			return err
		}))
		l.whileBobIsBusy(func() {
			l.check(postData(x, l.oneWay, make([]byte, 2000)))
			l.check(postData(x, l.oneWay, make([]byte, 2000)))
		})
		if time.Sleep(time.Second); l.bob.DeadLetters() > 0 {
			t.Errorf("%d dead letters", l.bob.DeadLetters())
		}
	}, nil, nil)
}

// TestLargeMessagesWaitForQueue sends far more at once than the connection's queue may hold, in batches and singly.
func TestLargeMessagesWaitForQueue(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // The loop then runs only when the sender lets it.
	for _, receivers := range []int{1, 400} {
		onBusyLink(t, func(l *busyLink) {
			var all []files.Sink
			for range receivers {
				x := files.Sink(l.from("bob", new(tape).spawn(l.world, "alice")))
				for range 4 {
					l.check(postData(x, l.oneWay, nil))
				}
				all = append(all, x)
			}
			time.Sleep(time.Second)
			data := make([]byte, 8<<10)
			for i := range 800 {
				l.check(postData(all[i%receivers], l.oneWay, data))
			}
			if time.Sleep(time.Second); l.bob.DeadLetters() > 0 {
				t.Errorf("%d dead letters with %d receivers", l.bob.DeadLetters(), receivers)
			}
		}, nil, []option{func(cfg *vat.Config, of *transport.Config) {
			cfg.Limits.QueueBytes, of.Limits.MaxQueuedBytes = 1<<20, 2<<20
		}})
	}
}

// notify is a method whose parameters are up to five subscribers.
var notify = capnp.Method{InterfaceID: 0xd1f0a2c3b4e59687}

func sendSubscribers(ctx context.Context, to greeting.Greeter, all []ticker.Subscriber) error {
	c := ref.Begin(ctx, to.Ref, &notify, capnp.ObjectSize{PointerCount: 5}, 0)
	for i, s := range all {
		c.Params().SetRef(uint16(i), s.Ref)
	}
	return ref.Run(c)
}

// spawnNotifier returns an actor whose method notify calls f for each subscriber, with its index.
func spawnNotifier(t *testing.T, v *vat.Vat, f func(context.Context, ticker.Subscriber, uint32) error) greeting.Greeter {
	methods := func(all []ref.Method, x *tape) []ref.Method {
		return append(greeting.GreeterMethods(all, x), ref.Handle(&notify, func(ctx context.Context, in *ref.Incoming) (err error) {
			p := in.Params()
			for i := range uint16(5) {
				if s := (ticker.Subscriber{Ref: p.Ref(i)}); s.IsValid() {
					err = errors.Join(err, f(ctx, s, uint32(i)))
					s.Release()
				}
			}
			return err
		}))
	}
	x, err := vat.Spawn[greeting.Greeter](v, methods, func() *tape { return new(tape) })
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// TestReferencesInBundles sends a message with up to five references, of which the last fails. A peer gets only bundles that it can read.
func TestReferencesInBundles(t *testing.T) {
	for missing, most := range map[transport.Features]int{0: 4, featureLargeMessages: 2} {
		for n := 2; n <= 5; n++ {
			onBusyLink(t, func(l *busyLink) {
				var all []ticker.Subscriber
				got := new(tape)
				for i := range uint32(n) {
					s := ticker.SubscriberFunc(func(ctx context.Context, index uint32) error {
						if index != i || int(i) == n-1 {
							return gameOver
						}
						return got.Write(ctx, []byte{byte(i + 1)})
					})
					defer s.Release()
					all = append(all, s)
				}
				x := l.atBob(spawnNotifier(t, l.vat, func(ctx context.Context, s ticker.Subscriber, i uint32) error { return s.Update(ctx, i) }))
				l.check(sendSubscribers(l.oneWay, x, all))
				time.Sleep(time.Second)
				if isBundled := l.bundles.Load() > 0; isBundled != (n <= most && engine.HasFastPath()) {
					t.Errorf("without the features %b, a message with %d references was bundled: %v", missing, n, isBundled)
				}
				if got.want(l.world, 1, byte(n-1)); l.bob.DeadLetters() != 1 {
					t.Errorf("%d dead letters, want 1", l.bob.DeadLetters())
				}
			}, []option{withoutFeature(missing)}, nil)
		}
	}
}

// TestStopReleasesReferencesOfMessages stops an actor between its messages, local and bundled. The world checks that no
// reference stays.
func TestStopReleasesReferencesOfMessages(t *testing.T) {
	onBusyLink(t, func(l *busyLink) {
		own := spawnNotifier(t, l.vat, func(context.Context, ticker.Subscriber, uint32) error { time.Sleep(time.Second); return nil })
		defer own.Release()
		for _, to := range []greeting.Greeter{own, l.from("bob", own)} {
			s := ticker.SubscriberFunc(func(context.Context, uint32) error { return nil })
			defer s.Release()
			send := func() { _ = sendSubscribers(l.oneWay, to, []ticker.Subscriber{s, s, s, s}) } // The last one may fail at once.
			send()
			send()
			time.AfterFunc(30*time.Second, send)
		}
		time.Sleep(time.Second)
		l.check(vat.Stop(l.Context(), l.vat, own, nil))
		time.Sleep(time.Minute)
	}, nil, nil)
}

// TestLocalMessageWithReferences counts allocations: a third and a fourth reference cost only their copies, also through a relay.
func TestLocalMessageWithReferences(t *testing.T) {
	v, err := vat.New(vat.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer kernel.Of(v).Abort()
	ran := make(chan struct{})
	x := spawnNotifier(t, v, func(_ context.Context, _ ticker.Subscriber, i uint32) error {
		if i == 0 {
			ran <- struct{}{}
		}
		return nil
	})
	defer x.Release()
	s, oneWay := ticker.Subscriber(x), vat.OneWay(t.Context())
	relayed, relay := vat.NewRelay[greeting.Greeter](v)
	defer relayed.Release()
	relay.Connect(vat.ToClient(v, x))
	allocs := func(to greeting.Greeter, all ...ticker.Subscriber) float64 {
		return testing.AllocsPerRun(500, func() {
			if err := sendSubscribers(oneWay, to, all); err != nil {
				t.Fatal(err)
			}
			<-ran
		})
	}
	two, four, viaRelay := allocs(x, s, s), allocs(x, s, s, s, s), allocs(relayed, s, s, s, s)
	if max(four, viaRelay) > two+4 && engine.HasFastPath() {
		t.Errorf("a message takes %v allocations with two references, %v with four, and %v through a relay", two, four, viaRelay)
	}
}

// TestReferencesWaitForRoomBehindRelay sends messages with references through a relay to a local actor, more than its mailbox takes.
func TestReferencesWaitForRoomBehindRelay(t *testing.T) {
	onStage(t, func(tr *troupe) {
		own := spawnNotifier(t, tr.vat, func(ctx context.Context, s ticker.Subscriber, i uint32) error {
			time.Sleep(time.Millisecond)
			return s.Update(ctx, i)
		})
		defer own.Release()
		x, relay := vat.NewRelay[greeting.Greeter](tr.vat)
		defer relay.End(gameOver)
		defer x.Release()
		relay.Connect(vat.ToClient(tr.vat, own))
		const messages = 1100
		s := ticker.Subscriber(tr.mustSpawn(role{name: "s"}))
		for range messages {
			if err := sendSubscribers(vat.OneWay(tr.Context()), x, []ticker.Subscriber{s, s, s}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		tr.puppet("s").wantPrices(slices.Repeat([]uint32{0, 1, 2}, messages)...)
	})
}
