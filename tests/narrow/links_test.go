package narrow

import (
	"context"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

var recorders = saved.Declare[api.Receiver, api.Empty]("recorder")

// A sharer is a durable object whose method Written grants a link.
type sharer struct {
	*recorder
	links chan string
}

func (s sharer) Written(ctx context.Context) ([]uint32, error) {
	link, grant := saved.Grant(ctx, "guest")
	s.links <- link
	return nil, saved.Write(ctx, grant)
}

// TestQueuedCallBehindLink is like TestQueuedCallAtPausedHost, for a reference that has first come through a link.
func TestQueuedCallBehindLink(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		dave, s := w.Node("dave"), sharer{w.recorder, make(chan string, 1)}
		open := func(context.Context, api.Empty) (api.ReceiverServer, error) { return s, nil }
		must(saved.Serve(ctx, dave, saved.ServeOptions{}, saved.Implement(recorders, api.ReceiverMethods, open)))
		must(recorders.At(dave, "a").Written(ctx))
		child := saved.Live[api.Receiver](dave, <-s.links).Child(ctx)
		check(child.Resolve(ctx))
		x, grant := w.derive(ctx, child)
		start(func() error { return x.Tell(ctx, 22, api.Sender{}) })
		start(func() error { _, err := x.Call(ctx, 1, api.Sender{}); return err })
		w.pause("dave", 25*time.Second)
		time.Sleep(time.Millisecond)
		err := vat.Retry(ctx, func() error { return grant.Revoke(ctx) })
		before := len(w.record())
		time.Sleep(10 * time.Second)
		if n := len(w.record()) - before; err != nil || n > 0 {
			t.Errorf("%d methods have started; %v", n, err)
		}
	})
}

// An expiring object grants a link for 20 seconds, and returns children of another node's object.
type expiring struct {
	tenant
	links chan string
}

func (x expiring) Written(ctx context.Context) ([]uint32, error) {
	link, grant := saved.Grant(ctx, "guest", saved.Expires(time.Now().Add(20*time.Second)))
	x.links <- link
	return nil, saved.Write(ctx, grant)
}

// TestResultExpiresWithItsLink checks that a reference obtained through a link stops working when the link expires, even during a partition.
func TestResultExpiresWithItsLink(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		bob, dave := w.Node("bob"), w.Node("dave")
		x := expiring{tenant{next: w.carolAt(ctx, "bob")}, make(chan string, 1)}
		open := func(context.Context, api.Empty) (api.ReceiverServer, error) { return x, nil }
		must(saved.Serve(ctx, bob, saved.ServeOptions{}, saved.Implement(recorders, api.ReceiverMethods, open)))
		must(recorders.At(bob, "a").Written(ctx))
		child := saved.Live[api.Receiver](dave, <-x.links).Child(ctx)
		check(call(ctx, child, 1))
		time.Sleep(19 * time.Second)
		w.Partition("bob")
		time.Sleep(2 * time.Second)
		soon, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if err := call(soon, child, 2); err == nil || len(w.record()) != 1 {
			t.Errorf("after the expiry, a call returns %v, and carol has got %v", err, w.record())
		}
		w.Heal()
	})
}
