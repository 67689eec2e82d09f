package narrow

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// An orphan is a call that was lost with a connection, and is still queued at carol, who is cut off.

// narrow returns a reference to object whose calls bob checks.
func (w *world) narrow(ctx context.Context, object api.ReceiverServer) (api.Receiver, *vat.Grant) {
	x, grant, err := vat.Narrow(ctx, w.Node("bob").Vat(), api.NewReceiver(object))
	check(err)
	return x, grant
}

// orphan calls x while carol is busy, and cuts her off. The named node then loses its connections, which she doesn't notice.
func (w *world) orphan(ctx context.Context, x api.Receiver, node string, timeout time.Duration) {
	check(call(ctx, x, 0))
	start(func() error { return w.carolAt(ctx, "carol").Tell(ctx, 3, api.Sender{}) })
	lost := start(func() error {
		ctx, cancel := context.WithCancel(ctx) // A deadline would travel with the call.
		defer time.AfterFunc(timeout, cancel).Stop()
		_, err := x.Call(ctx, 1, api.Sender{})
		return err
	})
	w.Partition("carol")
	time.Sleep(time.Second)
	w.Reset(node)
	if <-lost == nil {
		panic("the call has succeeded")
	}
}

// expectNoStart fails if a method of carol starts after revoke has succeeded.
func (w *world) expectNoStart(t *testing.T, revoke func() error) {
	t.Helper()
	check(vat.Retry(t.Context(), revoke))
	before := len(w.record())
	time.Sleep(5 * time.Second)
	if n := len(w.record()) - before; n > 0 {
		t.Errorf("%d methods have started", n)
	}
	w.Heal()
}

func TestRevokeWaitsForOrphan(t *testing.T) {
	for i, how := range []string{"tail", "awaited", "found", "given up"} {
		t.Run(how, func(t *testing.T) {
			if i > 0 {
				longtests.Extra(t)
			}
			simulate(t, func(t *testing.T, ctx context.Context, w *world) {
				f, timeout := forwarder{next: w.carolAt(ctx, "bob")}, time.Hour
				switch how {
				case "awaited":
					f.timeout = time.Minute
				case "found":
					f.next = vatwork.Find[api.Receiver](w.Node("bob"), "carol")
				case "given up":
					timeout = time.Second / 2
				}
				x, grant := w.narrow(ctx, f)
				w.orphan(ctx, x, "bob", timeout)
				w.expectNoStart(t, func() error { return grant.Revoke(ctx) })
			})
		})
	}
}

func TestRevokeAfterCrashOfHost(t *testing.T) {
	for name, fault := range map[string]func(w *world){
		"crash":   func(w *world) { w.Kill(w.Node("carol")) },
		"restart": func(w *world) { w.Kill(w.Node("carol")); w.Restart("carol") },
	} {
		t.Run(name, func(t *testing.T) {
			if name != "crash" {
				longtests.Extra(t)
			}
			simulate(t, func(t *testing.T, ctx context.Context, w *world) {
				x, grant, err := vat.Narrow(ctx, w.Node("bob").Vat(), vatwork.Find[api.Receiver](w.Node("bob"), "carol"))
				check(errors.Join(err, call(ctx, x, 0)))
				start(func() error { return w.carolAt(ctx, "carol").Tell(ctx, 8, api.Sender{}) })
				lost := start(func() error { _, err := x.Call(ctx, 1, api.Sender{}); return err })
				busy := w.running.Load()
				check(errors.Join(x.Tell(vat.OneWay(ctx), 0, api.Sender{}), x.Stream(ctx, 2, api.Sender{})))
				time.Sleep(100 * time.Millisecond)
				fault(w)
				<-lost
				if took := revoke(t, grant); took > 15*time.Second {
					t.Errorf("the revocation has taken %v", took)
				}
				if time.Sleep(10 * time.Second); len(w.record()) > 1 || w.running.Load() != busy {
					t.Errorf("carol has run a lost call, item or message; her record is %v", w.record())
				}
			})
		})
	}
}

// TestRevokeWaitsForOrphanOfOtherNode has a call that bob passes on to dave, who loses it.
func TestRevokeWaitsForOrphanOfOtherNode(t *testing.T) {
	for _, tt := range []struct {
		name    string
		timeout time.Duration // of dave's tail call
		fault   func(w *world)
	}{
		{"partition", 0, func(w *world) { w.Partition("carol") }},
		{"partition and awaited", time.Hour, func(w *world) { w.Partition("carol") }},
		{"cut link", 0, func(w *world) { w.PartitionOneWay("dave", "carol") }},
		{"crash", 0, func(w *world) { w.Kill(w.Node("carol")) }},
		{"restart", 0, func(w *world) { w.Kill(w.Node("carol")); w.Restart("carol") }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			longtests.Extra(t)
			simulate(t, func(t *testing.T, ctx context.Context, w *world) {
				f := forwarder{next: w.carolAt(ctx, "dave"), timeout: tt.timeout}
				check(vatwork.Publish(ctx, w.Node("dave"), "host", api.NewReceiver(f)))
				x, grant := w.narrow(ctx, forwarder{next: must(vatwork.Lookup[api.Receiver](ctx, w.Node("bob"), "host"))})
				check(call(ctx, x, 0))
				start(func() error { return w.carolAt(ctx, "carol").Tell(ctx, 16, api.Sender{}) })
				start(func() error { _, err := x.Call(ctx, 1, api.Sender{}); return err })
				tt.fault(w)
				if took := revoke(t, grant); took > 15*time.Second {
					t.Errorf("the revocation has taken %v", took)
				}
				w.expectNoStart(t, func() error { return nil })
			})
		})
	}
}

// TestNewSessionConfirmsNoOrphan replaces bob's session with dave, who can't cancel the call that he has passed on to carol.
func TestNewSessionConfirmsNoOrphan(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		check(vatwork.Publish(ctx, w.Node("dave"), "host", api.NewReceiver(forwarder{next: w.carolAt(ctx, "dave")})))
		x, grant := w.narrow(ctx, forwarder{next: must(vatwork.Lookup[api.Receiver](ctx, w.Node("bob"), "host"))})
		w.orphan(ctx, x, "bob", time.Hour)
		if took := revoke(t, grant); took < 10*time.Second {
			t.Errorf("the revocation has succeeded after %v", took)
		}
		w.Heal()
	})
}

// A linkForwarder is a durable object whose method Written grants a link, and revokes the previous one.
type linkForwarder struct {
	forwarder
	links chan string
}

func (f linkForwarder) Written(ctx context.Context) ([]uint32, error) {
	return sharer{links: f.links}.Written(ctx)
}

// orphanBehindLink makes an orphan of a call through a link. The returned function revokes that link.
func (w *world) orphanBehindLink(ctx context.Context) (*saved.Service, func() error) {
	bob := w.Node("bob")
	f := linkForwarder{forwarder{next: w.carolAt(ctx, "bob")}, make(chan string, 100)}
	open := func(context.Context, api.Empty) (api.ReceiverServer, error) { return f, nil }
	service := must(saved.Serve(ctx, bob, saved.ServeOptions{}, saved.Implement(recorders, api.ReceiverMethods, open)))
	grant := func() error { _, err := recorders.At(bob, "a").Written(ctx); return err }
	check(grant())
	w.orphan(ctx, saved.Live[api.Receiver](bob, <-f.links), "bob", time.Hour)
	return service, grant
}

func TestRevokedLinkWaitsForOrphan(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		_, revoke := w.orphanBehindLink(ctx)
		w.expectNoStart(t, revoke)
	})
}

// TestMoveIgnoresOrphans expects no wait, because it would hold up the other objects of the shard, and be too short to help.
func TestMoveIgnoresOrphans(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		service, _ := w.orphanBehindLink(ctx)
		w.Heal()
		time.Sleep(10 * time.Second)
		began := time.Now()
		if check(service.Close()); time.Since(began) > time.Second {
			t.Errorf("Close has taken %v", time.Since(began))
		}
	})
}

// A callingBack object ends Subscribe in a tail call on the subscriber.
type callingBack struct{ api.ReceiverServer }

func (callingBack) Subscribe(ctx context.Context, subscriber api.Receiver) error {
	return subscriber.Tell(vat.Tail(ctx), 3, api.Sender{})
}

func TestHolderCannotDelayRevokeWithOrphan(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		narrowed, grant := w.narrow(ctx, callingBack{})
		check(vatwork.Publish(ctx, w.Node("bob"), "login", narrowed))
		x := must(vatwork.Lookup[api.Receiver](ctx, w.alice, "login"))
		start(func() error { return x.Subscribe(ctx, api.NewReceiver(new(recorder))) })
		w.Reset("alice")
		time.Sleep(time.Second)
		if err := grant.Revoke(ctx); err != nil {
			t.Error(err)
		}
		time.Sleep(5 * time.Second)
	})
}

// A caller makes an ordinary call, and returns its error.
type caller struct {
	api.ReceiverServer
	next api.Receiver
}

func (c caller) Call(ctx context.Context, item uint32, s api.Sender) (uint32, error) {
	return c.next.Call(ctx, item, s)
}

// TestRevokeWaitsOnlyForItsOwnOrphans has lost calls that no revocation covers, and calls that were never sent.
func TestRevokeWaitsOnlyForItsOwnOrphans(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		carol := w.carolAt(ctx, "bob")
		nested, nestedGrant := w.narrow(ctx, caller{next: carol})
		unsent, unsentGrant := w.narrow(ctx, forwarder{next: carol})
		check(call(ctx, unsent, 0))
		w.orphan(ctx, nested, "bob", time.Hour)
		if call(ctx, unsent, 2) == nil {
			t.Error("a call on a broken reference has succeeded")
		}
		if err := errors.Join(nestedGrant.Revoke(ctx), unsentGrant.Revoke(ctx)); err != nil {
			t.Error(err)
		}
		w.Heal()
		time.Sleep(5 * time.Second)
	})
}

// TestOrphanWaitAtQuietNode has a wait that begins when a lease ends. Bob neither sends nor receives a message in that turn, or afterward.
func TestOrphanWaitAtQuietNode(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x, grant := w.derive(ctx, api.NewReceiver(forwarder{next: w.carolAt(ctx, "dave")}))
		w.Deploy("eve", func(context.Context, *vatwork.Node) error { return nil }) // Gossip through her keeps dave alive.
		w.orphan(ctx, x, "dave", time.Hour)
		ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
		defer cancel()
		if err := vat.Retry(ctx, func() error { return grant.Revoke(ctx) }); err != nil {
			t.Error(err)
		}
		w.Heal()
	})
}
