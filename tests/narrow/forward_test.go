package narrow

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// In these tests, bob has narrowed a reference, dave hosts a derived one, and dave passes its calls on to carol.

// A forwarder ends its methods in tail calls, except for Child.
type forwarder struct {
	api.ReceiverServer
	next    api.Receiver
	timeout time.Duration // 0 means none
}

func (f forwarder) Call(ctx context.Context, item uint32, s api.Sender) (uint32, error) {
	if f.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.timeout)
		defer cancel()
	}
	return f.next.Call(vat.Tail(ctx), item, s)
}

func (f forwarder) Subscribe(ctx context.Context, subscriber api.Receiver) error {
	return f.next.Subscribe(vat.Tail(ctx), subscriber)
}

func (f forwarder) Child(ctx context.Context) (api.Receiver, error) {
	return vat.Give(ctx, f.next.Child(ctx)), nil
}

// derive returns alice's reference to an object of dave, which has come through a reference that bob has narrowed.
func (w *world) derive(ctx context.Context, object api.Receiver) (api.Receiver, *vat.Grant) {
	bob := w.Node("bob")
	check(vatwork.Publish(ctx, w.Node("dave"), "host", object))
	host := must(vatwork.Lookup[api.Receiver](ctx, bob, "host"))
	login, grant, err := vat.Narrow(ctx, bob.Vat(), api.NewReceiver(keeper{child: host}))
	check(errors.Join(err, vatwork.Publish(ctx, bob, "login", login)))
	x := must(vatwork.Lookup[api.Receiver](ctx, w.alice, "login")).Child(ctx)
	check(x.Resolve(ctx))
	time.Sleep(time.Second)
	return x, grant
}

// carolAt returns a node's reference to carol's object.
func (w *world) carolAt(ctx context.Context, node string) api.Receiver {
	return must(vatwork.Lookup[api.Receiver](ctx, w.Node(node), "carol"))
}

// TestCallQueuedBehindLostHost has a call that waits at carol for longer than dave's lease.
func TestCallQueuedBehindLostHost(t *testing.T) {
	for i, fault := range []string{"cut", "crash", "close"} {
		for j, how := range []string{"tail", "pipelined", "awaited", "found", "local first"} {
			t.Run(fault+"/"+how, func(t *testing.T) {
				if i+j > 0 {
					longtests.Extra(t)
				}
				simulate(t, func(t *testing.T, ctx context.Context, w *world) {
					f := forwarder{next: w.carolAt(ctx, "dave")}
					switch how {
					case "awaited":
						f.timeout = time.Hour
					case "found":
						f.next = vatwork.Find[api.Receiver](w.Node("dave"), "carol")
					case "local first":
						f.next = api.NewReceiver(f)
					}
					x, grant := w.derive(ctx, api.NewReceiver(f))
					w.Deploy("eve", func(context.Context, *vatwork.Node) error { return nil }) // Gossip through her keeps dave alive.
					busy := w.carolAt(ctx, "carol")
					done := start(func() error { return busy.Tell(ctx, 20, api.Sender{}) })
					target := x
					if how == "pipelined" {
						target = x.Child(ctx)
					}
					start(func() error { _, err := target.Call(ctx, 1, api.Sender{}); return err })
					w.PartitionOneWay("dave", "carol")
					switch fault {
					case "cut":
						w.PartitionOneWay("dave", "bob")
					case "crash":
						w.Partition("carol") // Otherwise gossip tells her.
						w.Kill(w.Node("dave"))
					case "close":
						check(kernel.Of(w.Node("dave").Vat()).Abort())
					}
					revoke(t, grant)
					before := len(w.record())
					<-done
					time.Sleep(time.Second)
					if n := len(w.record()) - before; n > 0 {
						t.Errorf("%d methods have started", n)
					}
					w.Heal()
					x.Release()
				})
			})
		}
	}
}

func TestRevokeAfterStopOfHostWithTailCalls(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x, grant := w.derive(ctx, api.NewReceiver(forwarder{next: w.carolAt(ctx, "dave")}))
		check(call(ctx, x, 1))
		start(func() error { return x.Subscribe(ctx, api.NewReceiver(new(recorder))) })
		check(errors.Join(w.Node("dave").Close(), grant.Revoke(ctx)))
		time.Sleep(2 * time.Second)
	})
}

func TestRevokeAfterCrashOfHostWithLocalTailCalls(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x, grant := w.derive(ctx, api.NewReceiver(forwarder{next: api.NewReceiver(w.recorder)}))
		check(call(ctx, x, 1))
		w.Kill(w.Node("dave"))
		revoke(t, grant)
	})
}

func TestTailCallNeedsNoAnswerOfGrantingNode(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x, grant := w.derive(ctx, api.NewReceiver(forwarder{next: w.carolAt(ctx, "dave")}))
		w.pause("bob", 5*time.Second)
		time.Sleep(time.Millisecond)
		check(call(ctx, x, 1))
		revoke(t, grant)
	})
}
