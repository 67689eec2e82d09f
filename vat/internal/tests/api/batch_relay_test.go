package api

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/relay"
	"github.com/vatwork/vatwork/vat/ref"
)

// A tape records the first byte of each item that isn't empty. Greet serves as the call after a stream.
type tape struct {
	before func(ctx context.Context, item byte) error // may be nil

	mu    sync.Mutex
	items []byte
}

func (t *tape) Write(ctx context.Context, data []byte) error {
	if len(data) == 0 {
		time.Sleep(time.Millisecond) // so that it stays in flight
		return nil
	}
	if t.before != nil {
		if err := t.before(ctx, data[0]); err != nil {
			return err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.items = append(t.items, data[0])
	return nil
}

func (*tape) Greet(context.Context, string) (string, error) { return "", nil }

func (t *tape) spawn(w *world, at string) greeting.Greeter {
	methods := func(all []ref.Method, t *tape) []ref.Method {
		return files.SinkMethods(greeting.GreeterMethods(all, t), t)
	}
	x, err := vat.Spawn[greeting.Greeter](w.at(at).Vat, methods, func() *tape { return t })
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(x.Release)
	return x
}

// want checks that t has the items from first to last.
func (t *tape) want(w *world, first, last byte) {
	w.Helper()
	synctest.Wait()
	t.mu.Lock()
	defer t.mu.Unlock()
	var want []byte
	for n := first; n <= last; n++ {
		want = append(want, n)
	}
	if !slices.Equal(t.items, want) {
		w.Errorf("the object has the items %v, want %v", t.items, want)
	}
}

// A relayedStream is bob's relay to a tape at alice, which is known to take batches.
type relayedStream struct {
	*troupe
	bob    *vat.Vat
	relay  *vat.Relay
	x      greeting.Greeter // leads to the relay
	target greeting.Greeter // bob's reference to tape
	tape   tape
}

func onRelayedStream(t *testing.T, f func(*relayedStream)) {
	onStage(t, func(tr *troupe) {
		s := &relayedStream{troupe: tr, bob: tr.at("bob").Vat}
		s.x, s.relay = vat.NewRelay[greeting.Greeter](s.bob)
		defer s.relay.End(gameOver)
		defer s.x.Release()
		s.target = tr.from("bob", s.tape.spawn(tr.world, "alice"))
		s.connect(s.target)
		for range 5 {
			_ = postData(files.Sink(s.x), vat.OneWay(tr.Context()), nil)
		}
		time.Sleep(time.Second)
		f(s)
	})
}

func (s *relayedStream) connect(to greeting.Greeter) { s.relay.Connect(vat.ToClient(s.bob, to)) }

// write sends large and small items in turn.
func (s *relayedStream) write(ctx context.Context, first, last byte) {
	for n := first; n <= last; n++ {
		if err := files.Sink(s.x).Write(ctx, append([]byte{n}, make([]byte, 2000*int(n%2))...)); err != nil {
			s.Errorf("item %d: %v", n, err)
		}
	}
}

// inBatch runs write while bob's loop is held, and returns the number of calls that carry its items. A message ahead of them lets the
// first item begin a batch.
func (s *relayedStream) inBatch(write func()) int {
	return callsWhileBusy(s.troupe, s.bob, s.target, func() {
		_ = postData(files.Sink(s.x), vat.OneWay(s.Context()), nil)
		write()
	}) - 1
}

// moveBeforeBatch writes the items 1 to 20 as a batch, whose turn finds that the relay has left its object. Then it connects the relay.
func (s *relayedStream) moveBeforeBatch(ctx context.Context, to greeting.Greeter) {
	s.inBatch(func() {
		go func() { s.relay.Hold().Release() }()
		synctest.Wait()
		s.write(ctx, 1, 20)
	})
	s.connect(to)
}

func (s *relayedStream) wantEnd(want error) {
	s.Helper()
	if _, err := s.x.Greet(s.Context(), ""); !errors.Is(err, want) {
		s.Errorf("the call after the stream = %v, want %v", err, want)
	}
}

// TestRelayedStreamIsBatched sends 20 items through a relay in one call. The relay still refuses the call after them if it has moved.
func TestRelayedStreamIsBatched(t *testing.T) {
	for _, want := range []error{nil, vat.StreamMoved} {
		onRelayedStream(t, func(s *relayedStream) {
			if calls := s.inBatch(func() { s.write(s.Context(), 1, 20) }); (calls == 1) != engine.HasFastPath() {
				s.Errorf("20 items took %d calls", calls)
			}
			if time.Sleep(time.Second); want != nil {
				s.connect(new(tape).spawn(s.world, "bob"))
			}
			s.wantEnd(want)
			s.tape.want(s.world, 1, 20)
		})
	}
}

// TestRelayedStreamOfTwoSenders tells the second of two senders about a move, after the first has finished its stream.
func TestRelayedStreamOfTwoSenders(t *testing.T) {
	onRelayedStream(t, func(s *relayedStream) {
		moved := make(chan struct{})
		var second sync.WaitGroup
		s.inBatch(func() {
			s.write(s.Context(), 1, 10)
			second.Go(func() {
				s.write(s.Context(), 11, 20)
				<-moved
				s.wantEnd(vat.StreamMoved)
			})
			synctest.Wait()
		})
		s.wantEnd(nil)
		s.connect(new(tape).spawn(s.world, "bob"))
		close(moved)
		second.Wait()
	})
}

// TestRelayedBatchIsTakenApart moves the relay to a local object just before the turn of a batch.
func TestRelayedBatchIsTakenApart(t *testing.T) {
	for _, failsAt := range []byte{1, 7, 20, 21} {
		onRelayedStream(t, func(s *relayedStream) {
			next := &tape{before: func(_ context.Context, item byte) error {
				if time.Sleep(time.Second); item == failsAt {
					return gameOver
				}
				return nil
			}}
			s.moveBeforeBatch(s.Context(), next.spawn(s.world, "bob"))
			if err := files.Sink(s.x).WaitStreaming(s.Context()); errors.Is(err, gameOver) != (failsAt <= 20) {
				s.Errorf("with a failure at item %d, WaitStreaming() = %v", failsAt, err)
			}
			next.want(s.world, 1, failsAt-1)
			s.wantEnd(nil)
		})
	}
}

// TestCancelingBatchThatWasTakenApart cancels a stream when its first item has ended, and its second one runs.
func TestCancelingBatchThatWasTakenApart(t *testing.T) {
	onRelayedStream(t, func(s *relayedStream) {
		ctx, cancel := context.WithCancel(s.Context())
		next := &tape{before: func(ctx context.Context, item byte) error {
			if item == 2 {
				<-ctx.Done()
			}
			return ctx.Err()
		}}
		s.moveBeforeBatch(ctx, next.spawn(s.world, "bob"))
		synctest.Wait()
		cancel()
		synctest.Wait()
		s.wantEnd(context.Canceled)
		next.want(s.world, 1, 1)
	})
}

// TestStopFinishesRelayedBatch stops the sender while its batch runs, whole or taken apart.
func TestStopFinishesRelayedBatch(t *testing.T) {
	for _, isApart := range []bool{false, true} {
		onRelayedStream(t, func(s *relayedStream) {
			s.tape.before = func(context.Context, byte) error { time.Sleep(100 * time.Millisecond); return nil }
			if isApart {
				s.moveBeforeBatch(s.Context(), s.target)
			} else {
				s.inBatch(func() { s.write(s.Context(), 1, 20) })
			}
			s.at("bob").closed = true
			if err := s.bob.Shutdown(s.Context()); err != nil {
				s.Errorf("Shutdown() = %v", err)
			}
			s.tape.want(s.world, 1, 20)
		})
	}
}

// TestRelayedBatchWaitsForFormerHost reconnects the relay while an item is unanswered. The next items wait for that answer,
// and then go to the relay's latest object, which takes no batches.
func TestRelayedBatchWaitsForFormerHost(t *testing.T) {
	onRelayedStream(t, func(s *relayedStream) {
		x := (*relay.Relay)(s.relay)
		x.Engine().Loop.Run(func() { x.Drain().OnToken(func() {}) }) // as Find does
		s.tape.before = func(ctx context.Context, item byte) error {
			if item == 2 {
				vat.Go(ctx)
				time.Sleep(time.Second)
			}
			return nil
		}
		s.inBatch(func() { s.write(s.Context(), 1, 2) })
		s.connect(s.target)
		s.inBatch(func() { s.write(s.Context(), 3, 20) })
		s.connect(s.tape.spawn(s.world, "bob"))
		s.wantEnd(nil)
		s.tape.want(s.world, 1, 20)
	})
}

// TestItemsOfBatchContinueTheirStream takes a stream's first batch apart, for a peer's relay that moves after the first item.
func TestItemsOfBatchContinueTheirStream(t *testing.T) {
	onRelayedStream(t, func(s *relayedStream) {
		var objects []capnp.Client
		for range 2 {
			objects = append(objects, vat.ToClient(s.vat, new(tape).spawn(s.world, "alice")))
			defer objects[len(objects)-1].Release()
		}
		calls := 0
		own, atPeer := vat.NewRelayWith[greeting.Greeter](s.vat, vat.RelayConfig{Distribute: func() capnp.Client {
			calls++
			return objects[min(calls-1, 1)]
		}})
		defer atPeer.End(gameOver)
		defer own.Release()
		s.moveBeforeBatch(s.Context(), s.from("bob", own))
		s.wantEnd(vat.StreamMoved)
	})
}

// TestCallRacesWithCancellation cancels a stream, and makes a call before the canceled item has returned. That call must fail
// with context.Canceled, and the one after WaitStreaming must succeed.
func TestCallRacesWithCancellation(t *testing.T) {
	onRelayedStream(t, func(s *relayedStream) {
		ctx, cancel := context.WithCancel(s.Context())
		s.tape.before = func(ctx context.Context, _ byte) error { <-ctx.Done(); return ctx.Err() }
		s.write(ctx, 1, 1)
		time.Sleep(time.Second)
		var call sync.WaitGroup
		callsWhileBusy(s.troupe, s.bob, s.target, func() {
			cancel()
			synctest.Wait()
			call.Go(func() {
				s.wantEnd(context.Canceled)
				if err := files.Sink(s.x).WaitStreaming(s.Context()); !errors.Is(err, context.Canceled) {
					s.Errorf("WaitStreaming() = %v", err)
				}
				s.wantEnd(nil)
			})
			synctest.Wait()
		})
		call.Wait()
	})
}
