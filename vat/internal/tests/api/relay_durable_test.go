package api

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// whileLoopBlocks runs f while the loop of v handles no events. If f waits for a turn, the test deadlocks.
func (w *world) whileLoopBlocks(v *vat.Vat, f func()) {
	unblock := make(chan struct{})
	p, relay := vat.NewRelayWith[testapi.Probe](v, vat.RelayConfig{OnWait: func() { <-unblock }})
	go func() {
		defer p.Release()
		answer, release := p.Note(w.Context(), ofNote(1))
		defer release()
		<-answer.Done()
	}()
	synctest.Wait()
	f()
	close(unblock)
	relay.End(errors.New("unblocked"))
	synctest.Wait()
}

// An updateLog is a subscriber that records its values, and reports its end.
type updateLog struct {
	values []uint32
	ended  chan struct{}
}

func (l *updateLog) Update(_ context.Context, n uint32) error {
	l.values = append(l.values, n)
	return nil
}

func (l *updateLog) Shutdown() { close(l.ended) }

// TestDurableRelayNeedsNoTurn creates and connects a relay, and releases everything but one reference, before the loop has seen any of it.
func TestDurableRelayNeedsNoTurn(t *testing.T) {
	inWorld(t, func(w *world) {
		v, log := w.at("alice").Vat, &updateLog{ended: make(chan struct{})}
		var relay *kernel.Relay
		var s ticker.Subscriber
		w.whileLoopBlocks(v, func() {
			object := ticker.NewSubscriber(log)
			relay = kernel.Of(v).Relays.NewDurable(kernel.DurableConfig{})
			relay.Connect(object.Ref)
			object.Release()
			relay.Release()
			if !relay.Retain() {
				w.Error("Retain() = false, although the release is still queued")
			}
			s.Ref = relay.Ref()
			relay.Release()
		})
		if err := s.Update(w.Context(), 1); err != nil || relay.IsUnused() {
			w.Errorf("Update() = %v, and IsUnused() = %v", err, relay.IsUnused())
		}
		s.Release()
		time.Sleep(time.Second)
		if !relay.IsUnused() || relay.Retain() {
			w.Error("the relay is still in use after its last release")
		}
		relay.Discard()
		receive(w, "end of the object", log.ended)
	}, "alice")
}

// TestDurableRelayRetainedInTime retains a relay after the loop has handled its last release, but before it has noticed that it is unused.
func TestDurableRelayRetainedInTime(t *testing.T) {
	inWorld(t, func(w *world) {
		v, isRetained := w.at("alice").Vat, false
		relay := kernel.Of(v).Relays.NewDurable(kernel.DurableConfig{})
		broken := vat.FromClient[ref.Ref](v, capnp.ErrorClient(errors.New("broken")))
		relay.Release()
		relay.ConnectResult(broken, broken, func(error) { isRetained = relay.Retain() }) // runs in the same batch of turns
		time.Sleep(time.Second)
		synctest.Wait()
		if !isRetained || relay.IsUnused() {
			w.Errorf("Retain() = %v, and then IsUnused() = %v", isRetained, relay.IsUnused())
		}
		relay.Release()
		relay.Discard()
	}, "alice")
}

// TestDurableRelayKeepsOrder sends each message on a new reference, while the relay moves from one object to another.
func TestDurableRelayKeepsOrder(t *testing.T) {
	inWorld(t, func(w *world) {
		relay := kernel.Of(w.at("alice").Vat).Relays.NewDurable(kernel.DurableConfig{})
		defer relay.Release()
		send := func(values ...uint32) {
			for _, n := range values {
				s := ticker.Subscriber{Ref: relay.Ref()}
				if err := s.Update(vat.OneWay(w.Context()), n); err != nil {
					w.Error(err)
				}
				s.Release()
			}
		}
		for range 2 {
			log := &updateLog{ended: make(chan struct{})}
			object := ticker.NewSubscriber(log)
			send(1, 2)
			relay.Connect(object.Ref)
			object.Release()
			send(3, 4, 5)
			relay.Disconnect()
			receive(w, "end of the object", log.ended)
			if want := []uint32{1, 2, 3, 4, 5}; !slices.Equal(log.values, want) {
				w.Errorf("got %v, want %v", log.values, want)
			}
		}
	}, "alice")
}

// TestCanceledResolveDelaysNothing lets the loop wake a caller of Resolve who has already left. If the loop kept waiting for that
// caller's next call, every later remote call would take a tick.
func TestCanceledResolveDelaysNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		alice := w.at("alice")
		r := vat.FromClient[ref.Ref](alice.Vat, capnp.Client(alice.connected("bob")).AddRef())
		defer r.Release()
		canceled, cancel := context.WithCancel(w.Context())
		cancel()
		w.whileLoopBlocks(alice.Vat, func() {
			if err := r.Resolve(canceled); !errors.Is(err, context.Canceled) {
				w.Errorf("Resolve() = %v, want a cancellation", err)
			}
		})
		time.Sleep(time.Second)
		began := time.Now()
		if err := r.Resolve(w.Context()); err != nil || time.Since(began) > 0 {
			w.Errorf("Resolve() = %v after %v of virtual time, want nil at once", err, time.Since(began))
		}
	}, "alice", "bob")
}
