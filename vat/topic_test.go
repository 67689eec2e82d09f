package vat_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// The manual's mirror: a value for many subscribers of one vat is one call on the wire.
func TestMirroredTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const closed vat.ErrorCode = "the market has closed"
		var prices, mirrored vat.Topic[uint32]
		memory := transport.NewMemory()
		alice := startVat(t, memory, "alice", vat.Config{Serve: func(v *vat.Vat) (capnp.Client, error) {
			feed := ticker.TickerFunc(func(ctx context.Context, s ticker.Subscriber) error {
				defer s.Release()
				return prices.SubscribeOneWay(ctx, s.Update)
			})
			defer feed.Release()
			return vat.ToClient(v, feed), nil
		}})
		bob := startVat(t, memory, "bob", vat.Config{})
		remote := vat.Bootstrap[ticker.Ticker](t.Context(), bob, alice.ID())
		defer remote.Release()
		go mirror(t.Context(), remote, &mirrored)

		want := []uint32{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}
		var subscribers sync.WaitGroup
		for range 100 {
			subscribers.Go(func() {
				var got []uint32
				display := ticker.SubscriberFunc(func(_ context.Context, price uint32) error {
					got = append(got, price)
					return nil
				})
				defer display.Release()
				vat.ToClient(bob, display).Release() // binds it to bob
				if err := mirrored.SubscribeOneWay(t.Context(), display.Update); !errors.Is(err, closed) || !slices.Equal(got, want) {
					t.Errorf("a subscriber got %v and %v, want %v and %v", got, err, want, closed)
				}
			})
		}
		time.Sleep(time.Second)

		var calls atomic.Int32
		bob.Observe(vat.Observer{Messages: []rpc.Message_Which{rpc.Message_Which_call}, Tap: func(vat.TapEvent) { calls.Add(1) }})
		for _, price := range want {
			prices.Publish(price)
			time.Sleep(time.Second)
		}
		prices.Close(closed)
		subscribers.Wait()
		if calls.Load() != 10 {
			t.Errorf("10 values took %d calls", calls.Load())
		}
	})
}
