package narrow

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// In these tests, alice passes a callback through a reference that bob has narrowed, and bob passes it on to carol.

// A collector keeps the callbacks that it gets.
type collector struct {
	api.ReceiverServer
	callbacks chan api.Receiver
}

func (c collector) Subscribe(_ context.Context, subscriber api.Receiver) error {
	c.callbacks <- subscriber
	return nil
}

// A greeter sends the items 0 to 4 to a callback, and then passes it on with an ordinary call.
type greeter struct {
	api.ReceiverServer
	next api.Receiver
}

func (g greeter) Subscribe(ctx context.Context, subscriber api.Receiver) error {
	for i := range uint32(5) {
		check(subscriber.Stream(ctx, i, api.Sender{}))
	}
	return g.next.Subscribe(ctx, subscriber)
}

// session returns alice's narrowed reference to the object that front returns, and the callbacks that reach carol.
func (w *world) session(ctx context.Context, front func(next api.Receiver) api.ReceiverServer, terms ...vat.Term) (api.Receiver, *vat.Grant, chan api.Receiver) {
	bob, c := w.Node("bob"), collector{callbacks: make(chan api.Receiver, 10)}
	check(vatwork.Publish(ctx, w.Node("carol"), "collector", api.NewReceiver(c)))
	x, grant, err := vat.Narrow(ctx, bob.Vat(), api.NewReceiver(front(must(vatwork.Lookup[api.Receiver](ctx, bob, "collector")))), terms...)
	check(errors.Join(err, vatwork.Publish(ctx, bob, "session", x)))
	return must(vatwork.Lookup[api.Receiver](ctx, w.alice, "session")), grant, c.callbacks
}

func byTailCall(next api.Receiver) api.ReceiverServer { return forwarder{next: next} }
func byGreeter(next api.Receiver) api.ReceiverServer  { return greeter{next: next} }

func TestCallbackIsDirect(t *testing.T) {
	for how, front := range map[string]func(api.Receiver) api.ReceiverServer{"tail call": byTailCall, "call": byGreeter} {
		t.Run(how, func(t *testing.T) {
			simulate(t, func(t *testing.T, ctx context.Context, w *world) {
				w.Degrade(0, 10*time.Millisecond)
				x, grant, callbacks := w.session(ctx, front, vat.Only(api.ReceiverMethods, "subscribe"))
				var atBob atomic.Int64
				w.Node("bob").Vat().Observe(vat.Observer{Tap: func(vat.TapEvent) { atBob.Add(1) }})
				alice := new(recorder)
				subscribed := make(chan error, 1)
				go func() { subscribed <- x.Subscribe(ctx, api.NewReceiver(alice)) }()
				callback := <-callbacks
				for i := range uint32(200) { // Only doesn't apply to callbacks.
					check(call(ctx, callback, 5+i))
				}
				if check(<-subscribed); atBob.Load() > 100 || !slices.IsSorted(alice.record()) {
					t.Errorf("bob has had %d messages, and alice has got %v", atBob.Load(), alice.record())
				}
				revoke(t, grant)
				if err := call(ctx, callback, 999); !errors.Is(err, vat.Revoked) || slices.Contains(alice.record(), 999) {
					t.Errorf("after the revocation: %v", err)
				}
			})
		})
	}
}

// TestStopAwaitsMessagesToCallback stops bob while carol's messages wait at alice, behind one that takes two seconds.
func TestStopAwaitsMessagesToCallback(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x, _, callbacks := w.session(ctx, byTailCall)
		alice := new(recorder)
		check(x.Subscribe(ctx, api.NewReceiver(alice)))
		callback := <-callbacks
		check(errors.Join(callback.Resolve(ctx), callback.Tell(vat.OneWay(ctx), 2, api.Sender{}), callback.Stream(ctx, 1, api.Sender{})))
		time.Sleep(100 * time.Millisecond)
		if err := errors.Join(w.Node("bob").Close(), callback.WaitStreaming(ctx)); err != nil || len(alice.record()) != 1 {
			t.Errorf("alice has got %v; %v", alice.record(), err)
		}
	})
}

func TestCallbackKeepsItsIdentity(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x, _, callbacks := w.session(ctx, byTailCall)
		same, other := api.NewReceiver(new(recorder)), api.NewReceiver(new(recorder))
		check(errors.Join(x.Subscribe(ctx, same), x.Subscribe(ctx, same), x.Subscribe(ctx, other)))
		a, b, c := <-callbacks, <-callbacks, <-callbacks
		if check(errors.Join(a.Resolve(ctx), b.Resolve(ctx), c.Resolve(ctx))); !a.IsSame(b) || a.IsSame(c) {
			t.Errorf("IsSame is %v for the same callback, and %v for another", a.IsSame(b), a.IsSame(c))
		}
	})
}

// TestReferenceGivenToDirectCallbackIsNarrowed has carol pass her own object to the callback.
func TestReferenceGivenToDirectCallbackIsNarrowed(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x, grant, callbacks := w.session(ctx, byTailCall, vat.Only(api.ReceiverMethods, "subscribe", "call"))
		alice := collector{callbacks: make(chan api.Receiver, 1)}
		check(x.Subscribe(ctx, api.NewReceiver(alice)))
		check((<-callbacks).Subscribe(ctx, api.NewReceiver(w.recorder)))
		given := <-alice.callbacks
		check(call(ctx, given, 1))
		if err := given.Tell(ctx, 0, api.Sender{}); !errors.Is(err, vat.Forbidden) {
			t.Errorf("Tell() = %v", err)
		}
		revoke(t, grant)
		if err := call(ctx, given, 2); !errors.Is(err, vat.Revoked) {
			t.Errorf("after the revocation: %v", err)
		}
	})
}

// TestDirectCallbackEndsWithItsPermit cuts only bob off, so carol can still reach alice.
func TestDirectCallbackEndsWithItsPermit(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x, grant, callbacks := w.session(ctx, byTailCall)
		alice := new(recorder)
		check(x.Subscribe(ctx, api.NewReceiver(alice)))
		callback := <-callbacks
		check(errors.Join(callback.Resolve(ctx), call(ctx, callback, 1)))
		w.Partition("bob")
		if took := revoke(t, grant); took > 15*time.Second || call(ctx, callback, 2) == nil || len(alice.record()) > 1 {
			t.Errorf("the revocation has taken %v, and alice has got %v", took, alice.record())
		}
		w.Heal()
	})
}
