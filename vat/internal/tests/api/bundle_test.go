package api

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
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
	"github.com/vatwork/vatwork/vat/internal/oldpeer"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/wire"
	"github.com/vatwork/vatwork/vat/ref"
)

const featureBundles transport.Features = 1 << vatnet.Feature_bundles

// A busyLink has a vat bob with so many messages in flight to alice that it bundles all further ones. The troupe is alice's.
type busyLink struct {
	*troupe
	bob     *vat.Vat
	oneWay  context.Context
	bundles atomic.Int32 // that alice has read
}

const ballast = 3 // messages that keep a busyLink busy

// bundleCounter counts the bundles that a vat reads.
type bundleCounter struct {
	transport.Conn
	count *atomic.Int32
}

func (c bundleCounter) ReadFrame() (*capnp.Message, error) {
	frame, err := c.Conn.ReadFrame()
	var m rpc.Message
	if err == nil && new(wire.Codec).Peek(frame, &m) == nil && m.Method == rpc.Bundled {
		c.count.Add(1)
	}
	return frame, err
}

func onBusyLink(t *testing.T, f func(*busyLink), ofAlice, ofBob []option) {
	inWorld(t, func(w *world) {
		l := &busyLink{oneWay: vat.OneWay(w.Context())}
		w.start("alice", append(ofAlice, func(_ *vat.Config, cfg *transport.Config) {
			cfg.Wrap = func(c transport.Conn) transport.Conn { return bundleCounter{c, &l.bundles} }
		})...)
		l.troupe, l.bob = w.troupe("alice"), w.start("bob", ofBob...).Vat
		for range ballast {
			l.send(l.subscriber(func(ctx context.Context, _ uint32) error {
				select {
				case <-ctx.Done():
				case <-w.Context().Done():
				}
				return nil
			}), 0)
		}
		time.Sleep(time.Second)
		l.bundles.Store(0)
		f(l)
	}, "carol")
}

// withAndWithoutBundles runs f both ways, and checks that it has logged the same with troupe.note.
func withAndWithoutBundles(t *testing.T, f func(*busyLink), ofAlice, ofBob []option) {
	var logs []string
	for _, missing := range []transport.Features{featureBundles, 0} {
		onBusyLink(t, func(l *busyLink) {
			l.Log("with bundles:", missing == 0)
			f(l)
			time.Sleep(time.Second)
			logs = append(logs, l.takeLog())
			if got, want := l.bundles.Load() > 0, missing == 0 && engine.HasFastPath(); got != want {
				l.Errorf("alice has read bundles: %v, want %v", got, want)
			}
		}, append(ofAlice, withoutFeature(missing)), ofBob)
	}
	if logs[0] != logs[1] {
		t.Errorf("without bundles: %s\nwith bundles:    %s", logs[0], logs[1])
	}
}

// atBob passes an object of alice to bob.
func (l *busyLink) atBob(own greeting.Greeter) greeting.Greeter {
	defer own.Release()
	return l.from("bob", own)
}

func (l *busyLink) subscriber(update func(context.Context, uint32) error) ticker.Subscriber {
	return ticker.Subscriber(l.atBob(greeting.Greeter(ticker.SubscriberFunc(update))))
}

func (l *busyLink) send(to ticker.Subscriber, price uint32) {
	send(l.troupe, greeting.Greeter(to), price)
}

func (l *busyLink) check(err error) {
	if err != nil {
		l.Helper()
		l.Fatal(err)
	}
}

// noteDeadLetter logs the next dead letter.
func (l *busyLink) noteDeadLetter(dead <-chan vat.DeadLetter) {
	l.Helper()
	err := receive(l.world, "dead letter", dead).Err
	l.note(fmt.Sprint(err, ", not run: ", errors.Is(err, vat.NotRun), ";"))
}

// whileBobIsBusy runs send while bob's loop is held, so that its messages are sent together. It returns their number.
func (l *busyLink) whileBobIsBusy(send func()) int {
	return callsWhileBusy(l.troupe, l.bob, l.atBob(l.mustSpawn(role{name: "bystander"})), send)
}

// sendBurst sends a large message to each of 60 objects, with metadata that changes halfway, and checks what they get.
func (l *busyLink) sendBurst() {
	var all []files.Sink
	var arrived atomic.Int32
	metadata := func(i int) string { return strings.Repeat(fmt.Sprint(i/30), 8000) }
	for i := range 60 {
		all = append(all, l.sink(func(ctx context.Context, params capnp.Struct) error {
			if p, _ := params.Ptr(0); len(p.Data()) == 900+i && vat.Metadata(ctx)["key"] == metadata(i) {
				arrived.Add(1)
			}
			return nil
		}))
	}
	for _, s := range all { // A reference's first message waits for a turn.
		l.check(postData(s, l.oneWay, nil))
	}
	time.Sleep(time.Second)
	l.bundles.Store(0)
	calls := l.whileBobIsBusy(func() {
		for i, s := range all {
			l.check(postData(s, vat.WithMetadata(l.oneWay, "key", metadata(i)), make([]byte, 900+i)))
		}
	})
	time.Sleep(time.Second)
	if calls != len(all) || int(arrived.Load()) != len(all) || l.bob.DeadLetters() > 0 {
		l.Errorf("of %d messages, the tap saw %d, %d arrived, and %d are dead letters", len(all), calls, arrived.Load(), l.bob.DeadLetters())
	}
}

// sink returns an actor whose method write reads its parameters with go-capnp.
func (l *busyLink) sink(write func(context.Context, capnp.Struct) error) files.Sink {
	methods := func(all []ref.Method, _ *hoarder) []ref.Method {
		return append(all, ref.Handle(&files.SinkMethods(nil, nil)[0].Method, func(ctx context.Context, in *ref.Incoming) error {
			return write(ctx, (*engine.Incoming)(in).Args())
		}))
	}
	own, err := vat.Spawn[greeting.Greeter](l.vat, methods, func() *hoarder { return new(hoarder) })
	l.check(err)
	return files.Sink(l.atBob(own))
}

func TestBundlesFitFrameLimit(t *testing.T) {
	for limit, want := range map[int]int32{10 << 10: 0, 32 << 10: 4} {
		onBusyLink(t, func(l *busyLink) {
			l.sendBurst()
			if got := l.bundles.Load(); got != want && engine.HasFastPath() {
				l.Errorf("with frames of up to %d bytes, there were %d bundles, want %d", limit, got, want)
			}
		}, []option{func(_ *vat.Config, cfg *transport.Config) { cfg.Limits.MaxMessageBytes = limit }}, nil)
	}
}

func TestBundlesAreTappedSingly(t *testing.T) {
	withAndWithoutBundles(t, func(l *busyLink) {
		x := l.subscriber(func(context.Context, uint32) error { return nil })
		time.Sleep(time.Second)
		for _, kind := range []rpccp.Message_Which{rpccp.Message_Which_call, rpccp.Message_Which_return} {
			for _, v := range []*vat.Vat{l.bob, l.vat} {
				defer v.Observe(vat.Observer{Messages: []rpccp.Message_Which{kind}, Tap: func(vat.TapEvent) { l.note(kind.String()) }})(vat.Observer{})
			}
		}
		l.send(x, 1)
		time.Sleep(time.Second)
		l.wantLog("call call return return")
	}, nil, nil)
}

// TestBundledMessageEndsInTailCall has the method return at once, and carol's failure reach bob although alice is gone.
func TestBundledMessageEndsInTailCall(t *testing.T) {
	withAndWithoutBundles(t, func(l *busyLink) {
		own := ticker.SubscriberFunc(func(context.Context, uint32) error {
			time.Sleep(5 * time.Second)
			return gameOver
		})
		defer own.Release()
		next := ticker.Subscriber(l.world.troupe("carol").from("alice", greeting.Greeter(own)))
		l.at("bob").connected("carol")
		dead := observeDeadLetters(l.bob)
		l.send(l.subscriber(func(ctx context.Context, price uint32) error {
			defer l.note("returned")
			return next.Update(vat.Tail(ctx), price)
		}), 1)
		time.Sleep(time.Second)
		l.wantLog("returned")
		l.at("alice").close()
		for range ballast {
			receive(l.world, "dead letter", dead)
		}
		if d := receive(l.world, "dead letter", dead); !errors.Is(d.Err, gameOver) {
			l.Errorf("the dead letter has %v", d.Err)
		}
	}, nil, nil)
}

func TestBundledMessageHasNoReadLimit(t *testing.T) {
	withAndWithoutBundles(t, func(l *busyLink) {
		l.check(postData(l.sink(func(_ context.Context, params capnp.Struct) (err error) {
			for i := 0; i < 5000 && err == nil; i++ {
				_, err = params.Ptr(0)
			}
			l.note(fmt.Sprint(err))
			return nil
		}), l.oneWay, make([]byte, 900)))
		l.wantLog("<nil>")
	}, nil, nil)
}

func TestBundledMessagesFail(t *testing.T) {
	withAndWithoutBundles(t, func(l *busyLink) {
		x, dead := ticker.Subscriber(l.atBob(l.mustSpawn(role{name: "x"}))), observeDeadLetters(l.bob)
		l.check(postData(files.Sink(x), l.oneWay, nil))
		l.noteDeadLetter(dead)
		for _, price := range []uint32{failPrice, panicPrice, exitPrice} {
			l.send(x, price)
			time.Sleep(time.Minute)
			l.noteDeadLetter(dead)
		}
		l.puppet("x").self.Stop(gameOver)
		time.Sleep(time.Second)
		l.send(x, 1)
		l.noteDeadLetter(dead)
	}, nil, nil)
}

func TestBundledMessagesCountInLimits(t *testing.T) {
	for name, limit := range map[string]option{
		"CallBytes": withLimits(vat.Limits{CallBytes: 16 << 10}),
		"MaxDepth":  func(_ *vat.Config, cfg *transport.Config) { cfg.Limits.MaxDepth = 1 },
	} {
		withAndWithoutBundles(t, func(l *busyLink) {
			dead := observeDeadLetters(l.bob)
			for range 20 {
				l.check(postData(l.sink(func(ctx context.Context, _ capnp.Struct) error {
					time.Sleep(time.Minute)
					return nil
				}), l.oneWay, make([]byte, 900)))
			}
			time.Sleep(2 * time.Minute)
			l.note(fmt.Sprint(len(dead)))
			l.wantText("the dead letter", receive(l.world, "dead letter", dead).Err, name)
			l.noteDeadLetter(dead)
		}, []option{limit}, nil)
	}
}

// TestBundledMessagesLeaveRoomForCalls has more messages wait for bob's loop than Limits.Questions allows calls.
func TestBundledMessagesLeaveRoomForCalls(t *testing.T) {
	if !engine.HasFastPath() {
		t.Skip("there are no bundles")
	}
	onBusyLink(t, func(l *busyLink) {
		var all []ticker.Subscriber
		for range 20 {
			x := l.subscriber(func(context.Context, uint32) error { return nil })
			l.send(x, 0)
			all = append(all, x)
		}
		var wait func() error
		l.whileBobIsBusy(func() {
			for _, x := range all {
				l.send(x, 1)
			}
			wait = vat.Start(l.Context(), func(ctx context.Context) error { return all[0].Update(ctx, 2) })
		})
		l.check(wait())
	}, nil, []option{withLimits(vat.Limits{Questions: 16})})
}

// TestBundledMessagesWaitForQueue sends far more at once than the connection's queue may hold.
func TestBundledMessagesWaitForQueue(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // The loop then runs only when the sender lets it.
	t.Run("first messages", func(t *testing.T) { burstBeyondQueue(t, false) })
	t.Run("later messages", func(t *testing.T) { burstBeyondQueue(t, true) })
}

func burstBeyondQueue(t *testing.T, isWarm bool) {
	withAndWithoutBundles(t, func(l *busyLink) {
		var all []files.Sink
		for range 200 {
			s := l.sink(func(context.Context, capnp.Struct) error { return nil })
			if isWarm { // A reference learns its connection from its first message.
				l.check(postData(s, l.oneWay, nil))
			}
			all = append(all, s)
		}
		time.Sleep(time.Second)
		for _, s := range all {
			l.check(postData(s, l.oneWay, make([]byte, 900)))
		}
		time.Sleep(time.Second)
		if n := l.bob.DeadLetters(); n > 0 {
			l.Errorf("%d dead letters", n)
		}
	}, nil, []option{func(cfg *vat.Config, of *transport.Config) {
		cfg.Limits.QueueBytes, of.Limits.MaxQueuedBytes = 16<<10, 128<<10
	}})
}

// stopMessage stops the question or answer of the one call of Ticker.subscribe in v.
func (l *busyLink) stopMessage(v *vat.Vat, kind string) {
	time.Sleep(time.Second)
	id := fmt.Sprintf("%x", ticker.TickerMethods(nil, nil)[0].InterfaceID) // for a vat that has no name for it
	for _, s := range v.Tree().Children {
		for _, entry := range s.Children {
			if entry.Kind == kind && (strings.Contains(entry.Method, "Ticker.subscribe") || strings.Contains(entry.Method, id)) {
				l.check(v.Cancel(entry.ID))
				return
			}
		}
	}
	l.Fatalf("no %s for the message:\n%s", kind, v.Tree())
}

// A waitingTicker waits in subscribe until it is canceled.
type waitingTicker struct{ *troupe }

func (x waitingTicker) Subscribe(ctx context.Context, s ticker.Subscriber) error {
	s.Release()
	<-ctx.Done()
	x.note("canceled")
	return ctx.Err()
}

func (waitingTicker) Update(context.Context, uint32) error {
	time.Sleep(10 * time.Second)
	return nil
}

// TestOperatorStopsBundledMessage stops a running or queued message, whose reference has to be released.
func TestOperatorStopsBundledMessage(t *testing.T) {
	letsBegin := func(_ *vat.Config, cfg *transport.Config) {
		cfg.Wrap = func(c transport.Conn) transport.Conn { return oldpeer.Conn{Conn: c} }
	}
	for _, ofBob := range [][]option{nil, {letsBegin}} {
		for _, isQueued := range []bool{false, true} {
			for name, kind := range map[string]string{"bob": "question", "alice": "answer"} {
				withAndWithoutBundles(t, func(l *busyLink) {
					own, err := vat.Spawn[greeting.Greeter](l.vat, func(all []ref.Method, x waitingTicker) []ref.Method {
						return ticker.TickerMethods(ticker.SubscriberMethods(all, x), x)
					}, func() waitingTicker { return waitingTicker{l.troupe} })
					l.check(err)
					x, dead := l.atBob(own), observeDeadLetters(l.bob)
					if isQueued {
						send(l.troupe, x, 0)
					}
					passed := ticker.SubscriberFunc(func(context.Context, uint32) error { return nil })
					l.check(ticker.Ticker(x).Subscribe(l.oneWay, passed))
					passed.Release()
					l.stopMessage(l.at(name).Vat, kind)
					time.Sleep(time.Minute)
					l.noteDeadLetter(dead)
				}, nil, ofBob)
			}
		}
	}
}

// A closingSubscriber reports its Shutdown.
type closingSubscriber struct {
	ticker.SubscriberServer
	isClosed *atomic.Bool
}

func (s closingSubscriber) Shutdown() { s.isClosed.Store(true) }

// TestDroppedMessageReleasesReferences cancels a queued message that has the last reference to an object. That object shuts down
// without waiting for the garbage collector.
func TestDroppedMessageReleasesReferences(t *testing.T) {
	withAndWithoutBundles(t, func(l *busyLink) {
		own, err := vat.Spawn[greeting.Greeter](l.vat, func(all []ref.Method, x waitingTicker) []ref.Method {
			return ticker.TickerMethods(ticker.SubscriberMethods(all, x), x)
		}, func() waitingTicker { return waitingTicker{l.troupe} })
		l.check(err)
		var isClosed atomic.Bool
		x, passed := l.atBob(own), ticker.NewSubscriber(closingSubscriber{isClosed: &isClosed})
		send(l.troupe, x, 0)
		l.check(ticker.Ticker(x).Subscribe(l.oneWay, passed))
		passed.Release()
		l.stopMessage(l.vat, "answer")
		if time.Sleep(100 * time.Millisecond); !isClosed.Load() {
			l.Error("the dropped message still holds its reference")
		}
		time.Sleep(time.Minute)
	}, nil, nil)
}

// TestActorLeavesReturnsToLoop checks that an actor doesn't wait for its Returns to be sent. It blocks the first of five Returns,
// and expects all five one-way messages to run.
func TestActorLeavesReturnsToLoop(t *testing.T) {
	onBusyLink(t, func(l *busyLink) {
		var ran atomic.Int32
		begin, resume := make(chan struct{}), make(chan struct{})
		x := l.sink(func(context.Context, capnp.Struct) error {
			<-begin
			ran.Add(1)
			return nil
		})
		for range 5 {
			l.check(postData(x, l.oneWay, make([]byte, rpc.MaxLargeBytes))) // too large for a batch
		}
		time.Sleep(time.Second)
		replace := l.vat.Observe(vat.Observer{Messages: []rpccp.Message_Which{rpccp.Message_Which_return}, Tap: func(vat.TapEvent) { <-resume }})
		defer replace(vat.Observer{})
		defer close(resume)
		close(begin)
		if synctest.Wait(); ran.Load() != 5 {
			l.Errorf("the actor has run %d of 5 messages", ran.Load())
		}
	}, nil, nil)
}

// TestOperatorCancelsBundledMessage has the sender learn of it at once, although the method goes on.
func TestOperatorCancelsBundledMessage(t *testing.T) {
	withAndWithoutBundles(t, func(l *busyLink) {
		x := l.atBob(l.mustSpawn(role{name: "x"}))
		send(l.troupe, x, slowPrice)
		time.Sleep(100 * time.Millisecond)
		running, _ := l.vat.RunningCalls(nil, 10)
		l.check(l.vat.Cancel(running[len(running)-1].ID))
		time.Sleep(100 * time.Millisecond)
		if n := l.bob.DeadLetters(); n != 1 {
			l.Errorf("%d dead letters, want 1", n)
		}
	}, nil, nil)
}

func TestBundledMessagesOfLostSession(t *testing.T) {
	withAndWithoutBundles(t, func(l *busyLink) {
		send(l.troupe, l.atBob(l.mustSpawn(role{name: "x"})), goPrice)
		time.Sleep(time.Second)
		l.at("bob").close()
		time.Sleep(time.Second)
		l.wantLog("canceled -x")
		if n := l.bob.DeadLetters(); n != ballast+1 {
			l.Errorf("%d dead letters, want %d", n, ballast+1)
		}
	}, nil, nil)
}

func TestSubscriptionWithdrawsBundledMessage(t *testing.T) {
	withAndWithoutBundles(t, func(l *busyLink) {
		x := ticker.Subscriber(l.atBob(l.mustSpawn(role{name: "x"})))
		var topic vat.Topic[uint32]
		ctx, cancel := context.WithCancel(l.Context())
		go topic.SubscribeOneWay(ctx, x.Update)
		synctest.Wait()
		topic.Publish(goPrice)
		time.Sleep(100 * time.Millisecond)
		cancel()
		time.Sleep(2 * time.Second)
		l.wantLog("canceled")
	}, nil, nil)
}

// TestProgramCannotSendBundle calls the method of bundles, whose parameters could address any export of the session.
func TestProgramCannotSendBundle(t *testing.T) {
	onBusyLink(t, func(l *busyLink) {
		x := l.atBob(l.mustSpawn(role{name: "x"}))
		c := vat.ToClient(l.bob, x)
		defer c.Release()
		answer, release := c.SendCall(l.Context(), capnp.Send{Method: capnp.Method{InterfaceID: rpc.Bundled.Interface, MethodID: rpc.Bundled.Ordinal}})
		defer release()
		if _, err := answer.Struct(); !capnp.IsUnimplemented(err) {
			l.Errorf("the call has returned %v", err)
		}
		l.wantAnswer(x, "x#1")
	}, nil, nil)
}

func TestMalformedBundleEndsOnlyItsSession(t *testing.T) {
	onBusyLink(t, func(l *busyLink) {
		x := l.atBob(l.mustSpawn(role{name: "x"}))
		for i, b := range []rpc.Bundle{slices.Repeat([]byte{0xff}, 8), make([]byte, rpc.MaxBundleBytes+8)} {
			network, err := l.memory.Vat(fmt.Sprint("faulty", i), transport.Config{})
			l.check(err)
			defer network.Close()
			conn, err := network.Dial(l.Context(), l.vat.ID(), l.vat.Addrs())
			l.check(err)
			defer conn.Close()
			var codec wire.Codec
			frame, err := codec.Append(nil, &rpc.Message{Kind: rpc.Call, Method: rpc.Bundled, Payload: rpc.Payload{Content: &b}})
			l.check(errors.Join(err, conn.WriteFrames([][]byte{frame})))
			reply, err := conn.ReadFrame()
			l.check(err)
			var m rpc.Message
			l.check(codec.Decode(reply, &m))
			if m.Kind != rpc.Abort || !strings.Contains(m.Exception.Reason, "bundle that is malformed") {
				l.Errorf("bundle %d was answered with %+v", i, m)
			}
			l.wantAnswer(x, "x#1")
		}
	}, nil, nil)
}

// TestBundledMessagesAreFoundDirectly closes the sender of many messages that run in one object at once. A search of the mailbox
// for each would take quadratic time and memory.
func TestBundledMessagesAreFoundDirectly(t *testing.T) {
	const messages = 1000
	var allocated []uint64
	withAndWithoutBundles(t, func(l *busyLink) {
		x := l.subscriber(func(ctx context.Context, _ uint32) error {
			<-vat.GoUntilShutdown(ctx).Done()
			return nil
		})
		for range messages {
			l.send(x, 0)
			time.Sleep(10 * time.Millisecond) // Otherwise they would form batches.
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		l.at("bob").close()
		time.Sleep(time.Second)
		runtime.ReadMemStats(&after)
		allocated = append(allocated, (after.TotalAlloc-before.TotalAlloc)/messages)
	}, nil, nil)
	if allocated[1] > allocated[0]+4<<10 {
		t.Errorf("canceling a message allocates %d bytes with bundles, and %d without", allocated[1], allocated[0])
	}
}
