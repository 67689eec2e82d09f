package node

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/follow"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A relay moves between local objects under a busy sender. Once Hold has returned, no message enters the former object.
func TestRelayMovesUnderLoad(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		const messages = 30_000
		v := sim.Start("a").Vat()
		x, relay := vat.NewRelay[ticker.Subscriber](v)
		var next atomic.Uint32
		sent := make(chan error, 1)
		go func() {
			var err error
			for i := uint32(0); i < messages && err == nil; i++ {
				err = x.Update(vat.OneWay(t.Context()), i)
			}
			sent <- err
		}()
		for next.Load() < messages && !t.Failed() {
			var hasLeft atomic.Bool
			got, n := make(chan struct{}), 0
			relay.Connect(vat.ToClient(v, ticker.SubscriberFunc(func(_ context.Context, i uint32) error {
				if want := next.Add(1) - 1; i != want || hasLeft.Load() {
					t.Errorf("message %d ran in place of %d; the relay had left its object: %v", i, want, hasLeft.Load())
				}
				if n++; n == 1 {
					close(got)
				}
				return nil
			})))
			<-got
			last := vat.FromClient[ref.Ref](v, relay.Hold())
			follow.Begun(t.Context(), last, time.Hour, nil)()
			hasLeft.Store(true)
			last.Release()
		}
		relay.End(vat.ErrClosed)
		check(t, <-sent)
	})
}

const subscriberID = 0xd305f2807103238c

// A durable object's relay takes batches. They must not carry methods past it that it answers otherwise.
func TestBatchesRespectAnswer(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		node := sim.Start("host")
		var passed atomic.Int64
		refuse := func() ref.Ref { return ref.Broken(capnp.Unimplemented("not for callers")) }
		relay := kernel.Of(node.Vat()).Relays.NewDurable(kernel.DurableConfig{
			Answer: map[uint64]func() ref.Ref{subscriberID: refuse},
			Actor:  func() *host.Host { return nil },
		})
		defer relay.Release()
		relay.Connect(ticker.SubscriberFunc(func(context.Context, uint32) error { passed.Add(1); return nil }).Ref)
		check(t, vatwork.Publish(t.Context(), node, "guarded", relay.Ref()))

		caller := sim.Start("caller")
		remote := vatwork.Find[ticker.Subscriber](caller, "guarded")
		check(t, vatwork.Ready(t.Context(), remote)) // Messages that wait for a host are not batched.
		const messages = 5000
		for range messages {
			check(t, remote.Update(vat.OneWay(t.Context()), 1))
		}
		time.Sleep(time.Minute)
		if n, dead := passed.Load(), caller.Vat().DeadLetters(); n != 0 || dead != messages {
			t.Errorf("%d messages have passed, and %d are dead letters, want 0 and %d", n, dead, messages)
		}
	})
}
