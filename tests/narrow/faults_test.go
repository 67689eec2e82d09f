package narrow

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// revoke returns how long one Retry has taken to revoke grant.
func revoke(t *testing.T, grant *vat.Grant) time.Duration {
	t.Helper()
	began := time.Now()
	if err := vat.Retry(t.Context(), func() error { return grant.Revoke(t.Context()) }); err != nil {
		t.Fatal(err)
	}
	return time.Since(began)
}

func TestRevokeUnderFaults(t *testing.T) {
	for i, tt := range []struct {
		name   string
		fault  func(w *world)
		within time.Duration
	}{
		{"healthy", func(*world) {}, time.Second},
		{"partition", func(w *world) { w.Partition("bob") }, 15 * time.Second},
		{"one way", func(w *world) { w.PartitionOneWay("bob", "carol") }, 15 * time.Second},
		{"other way", func(w *world) { w.PartitionOneWay("carol", "bob") }, 15 * time.Second},
		{"silent reset", func(w *world) { w.Partition("bob"); time.Sleep(time.Second); w.Reset("bob") }, 15 * time.Second},
		{"crash", func(w *world) { w.Kill(w.Node("carol")) }, 15 * time.Second},
		{"restart", func(w *world) { w.Restart("carol") }, time.Second},
	} {
		for j, how := range []string{"narrowed", "dave"} {
			t.Run(tt.name+"/"+how, func(t *testing.T) {
				if i > 1 || j > 0 {
					longtests.Extra(t)
				}
				simulate(t, func(t *testing.T, ctx context.Context, w *world) {
					x := w.object(ctx, how)
					load, stop := context.WithCancel(ctx)
					defer stop()
					go func() {
						for ; load.Err() == nil; time.Sleep(200 * time.Millisecond) {
							_ = call(load, x, 1)
						}
					}()
					tt.fault(w)
					if took := revoke(t, <-w.grants); took > tt.within {
						t.Errorf("the revocation has taken %v", took)
					}
					before := len(w.record())
					time.Sleep(3 * time.Second)
					w.Heal()
					time.Sleep(15 * time.Second)
					if n := len(w.record()) - before; n > 0 {
						t.Errorf("%d methods have started", n)
					}
				})
			})
		}
	}
}

func TestRevokeWhileTheChainIsUnderWay(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		w.Degrade(0, 10*time.Millisecond)
		for i := range longtests.Pick(24, 400) {
			x, done := w.front.Get(ctx, handedOff[i%len(handedOff)]).Child(ctx).Child(ctx), make(chan error)
			go func() {
				for {
					if _, err := x.Call(ctx, 1, api.Sender{}); err != nil {
						done <- err
						return
					}
				}
			}()
			grant := <-w.grants
			time.Sleep(time.Duration(i*5%127) * time.Millisecond)
			check(grant.Revoke(ctx))
			before := len(w.record())
			if err := <-done; !errors.Is(err, vat.Revoked) || len(w.record()) > before {
				t.Errorf("round %d: %d methods have started; %v", i, len(w.record())-before, err)
			}
		}
	})
}

func TestRevokeCancelsCallAtHostThatIsCutOff(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x := w.object(ctx, "narrowed")
		done := start(func() error { return x.Tell(ctx, 25, api.Sender{}) })
		w.Partition("bob")
		revoke(t, <-w.grants)
		if (*w.running.Load()).Err() == nil || <-done == nil {
			t.Error("the call has gone on")
		}
		time.Sleep(10 * time.Second)
	})
}

// TestQueuedCallAtPausedHost has a call whose turn comes after the revocation, before its host has run any timer.
func TestQueuedCallAtPausedHost(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x := w.object(ctx, "narrowed")
		start(func() error { return x.Tell(ctx, 22, api.Sender{}) })
		queued := start(func() error { _, err := x.Call(ctx, 1, api.Sender{}); return err })
		before := len(w.record())
		w.pause("carol", 25*time.Second)
		time.Sleep(time.Millisecond)
		revoke(t, <-w.grants)
		time.Sleep(10 * time.Second)
		if err := <-queued; err == nil || len(w.record()) > before {
			t.Errorf("%d methods have started; %v", len(w.record())-before, err)
		}
	})
}

// TestQueuedCallBehindPausedRelay has calls that dave passes on to carol. A lease of dave's wouldn't stop them.
func TestQueuedCallBehindPausedRelay(t *testing.T) {
	for _, how := range []string{"found", "limited"} {
		t.Run(how, func(t *testing.T) {
			longtests.Extra(t)
			simulate(t, func(t *testing.T, ctx context.Context, w *world) {
				x := w.object(ctx, how)
				start(func() error { return x.Tell(ctx, 22, api.Sender{}) })
				start(func() error { _, err := x.Call(ctx, 1, api.Sender{}); return err })
				w.pause("dave", 25*time.Second)
				time.Sleep(time.Millisecond)
				revoke(t, <-w.grants)
				before := len(w.record())
				time.Sleep(10 * time.Second)
				if n := len(w.record()) - before; n > 0 {
					t.Errorf("%d methods have started", n)
				}
			})
		})
	}
}

// TestQueuedCallWithTwoLeases has a call that crosses a branch of dave's, and then one of bob's, whose lease ends first.
func TestQueuedCallWithTwoLeases(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		dave := w.Node("dave")
		inner := vatwork.Find[api.Front](dave, "bob").Get(ctx, "narrowed").Child(ctx)
		check(errors.Join(call(ctx, inner, 0), inner.Resolve(ctx)))
		login, _, err := vat.Narrow(ctx, dave.Vat(), api.NewReceiver(keeper{child: inner}))
		check(err)
		x := login.Child(ctx)
		start(func() error { return x.Tell(ctx, 21, api.Sender{}) })
		start(func() error { _, err := x.Call(ctx, 1, api.Sender{}); return err })
		w.PartitionOneWay("carol", "bob")
		time.Sleep(10 * time.Second)
		w.pause("carol", 20*time.Second)
		revoke(t, <-w.grants)
		before := len(w.record())
		time.Sleep(20 * time.Second)
		if n := len(w.record()) - before; n > 0 {
			t.Errorf("%d methods have started", n)
		}
	})
}

func TestRevokeCancelsCallAtPausedHost(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x := w.object(ctx, "narrowed")
		start(func() error { return x.Tell(ctx, 22, api.Sender{}) })
		done := (*w.running.Load()).Done()
		w.pause("carol", 25*time.Second)
		time.Sleep(time.Millisecond)
		revoke(t, <-w.grants)
		select {
		case <-done:
		default:
			t.Error("the call has gone on")
		}
		time.Sleep(10 * time.Second)
	})
}

// TestRevokeAfterRestartOfGrantingNode has a Grant at dave, for an object at bob. Bob's next run can't know whether carol has noticed the crash.
func TestRevokeAfterRestartOfGrantingNode(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		dave := w.Node("dave")
		login, grant, err := vat.Narrow(ctx, dave.Vat(), vatwork.Find[api.Front](dave, "bob").Get(ctx, "plain"))
		check(err)
		x := login.Child(ctx)
		check(errors.Join(x.Resolve(ctx), call(ctx, x, 1)))
		w.Kill(w.Node("bob"))
		crashed := time.Now()
		w.Restart("bob")
		revoke(t, grant)
		if took := time.Since(crashed); took < 14*time.Second || took > 15*time.Second {
			t.Errorf("the revocation is confirmed %v after the crash, want after carol's permit", took)
		}
	})
}

func TestNodeThatPassedItOnMayCrash(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		asked, stored := w.object(ctx, "dave"), w.object(ctx, "stored")
		w.Kill(w.Node("dave"))
		time.Sleep(30 * time.Second)
		check(errors.Join(call(ctx, asked, 1), call(ctx, stored, 1)))
		for _, x := range []api.Receiver{asked, stored} {
			if took := revoke(t, <-w.grants); took > time.Second || !errors.Is(call(ctx, x, 1), vat.Revoked) {
				t.Errorf("the reference works after a revocation that has taken %v", took)
			}
		}
	})
}

// TestReferenceOutlastsLease has a granting node that doesn't answer for longer than a lease. Calls wait, and keep their order.
func TestReferenceOutlastsLease(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x := w.object(ctx, "narrowed")
		w.pause("bob", 22*time.Second)
		for i := range uint32(30) {
			check(x.Stream(ctx, i, api.Sender{}))
			time.Sleep(time.Second)
			if i == 20 && len(w.record()) > 18 {
				t.Error("calls run without a lease")
			}
		}
		check(call(ctx, x, 30))
		for i, item := range w.record()[1:] {
			if item != uint32(i) {
				t.Fatalf("got %v", w.record())
			}
		}
	})
}

func TestReferenceOutlastsIdleSession(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x := w.object(ctx, "dave")
		time.Sleep(vat.DefaultLimits().Idle + time.Minute)
		check(call(ctx, x, 1))
	})
}

func TestStopOfGrantingNode(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x := w.object(ctx, "narrowed")
		subscription := start(func() error { return x.Subscribe(ctx, api.NewReceiver(new(recorder))) })
		running, began := start(func() error { return x.Tell(ctx, 5, api.Sender{}) }), time.Now()
		if err := w.Node("bob").Close(); err != nil || time.Since(began) > 8*time.Second {
			t.Errorf("Close() = %v after %v", err, time.Since(began))
		}
		if err := <-running; err != nil {
			t.Errorf("the running call: %v", err)
		}
		if err := <-subscription; err == nil || call(ctx, x, 1) == nil {
			t.Error("the reference outlasts its granting node")
		}
		time.Sleep(2 * time.Second)
	})
}

// A slowParent takes a second to return a child, which is as slow.
type slowParent struct{ *recorder }

func (p slowParent) Child(ctx context.Context) (api.Receiver, error) {
	time.Sleep(time.Second)
	return vat.Give(ctx, api.NewReceiver(p)), nil
}

// TestStopOfGrantingNodeFinishesChain has calls that wait at the host for references that it has yet to return.
func TestStopOfGrantingNodeFinishesChain(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		bob := w.Node("bob")
		check(vatwork.Publish(ctx, w.Node("carol"), "slow", api.NewReceiver(slowParent{w.recorder})))
		slow := must(vatwork.Lookup[api.Receiver](ctx, bob, "slow"))
		login, _, err := vat.Narrow(ctx, bob.Vat(), api.NewReceiver(tenant{next: slow}))
		check(errors.Join(err, vatwork.Publish(ctx, bob, "login", login)))
		x := must(vatwork.Lookup[api.Receiver](ctx, w.alice, "login")).Child(ctx).Child(ctx).Child(ctx)
		last := start(func() error { return x.Tell(ctx, 1, api.Sender{}) })
		if err := errors.Join(bob.Close(), <-last); err != nil {
			t.Error(err)
		}
	})
}

func TestShortPauseCancelsNothing(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x := w.object(ctx, "narrowed")
		running := start(func() error { return x.Tell(ctx, 20, api.Sender{}) })
		w.pause("bob", 12*time.Second)
		check(<-running)
	})
}

func TestReferenceOutlastsPauseOfHost(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x := w.object(ctx, "narrowed")
		w.pause("carol", 22*time.Second)
		time.Sleep(time.Second)
		must(x.Call(ctx, 1, api.Sender{}))
	})
}

func TestRevokeDropsOnlyItsOwnQueuedCalls(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		carol := must(vatwork.Lookup[api.Receiver](ctx, w.alice, "carol"))
		revoked, other := w.object(ctx, "stored"), w.object(ctx, "stored") // Both lead to that object.
		start(func() error { return carol.Tell(ctx, 2, api.Sender{}) })
		first := start(func() error { _, err := revoked.Call(ctx, 1, api.Sender{}); return err })
		second := start(func() error { _, err := other.Call(ctx, 2, api.Sender{}); return err })
		revoke(t, <-w.grants)
		if a, b := <-first, <-second; !errors.Is(a, vat.Revoked) || b != nil || slices.Contains(w.record(), 1) {
			t.Errorf("the calls return %v and %v, and %v have run", a, b, w.record())
		}
	})
}

// TestRevokeWhileBranchIsReportedUnused asks for a reference while the host reports that the previous one was released.
func TestRevokeWhileBranchIsReportedUnused(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		w.Degrade(0, 10*time.Millisecond)
		for i := range 20 {
			login := w.front.Get(ctx, "narrowed")
			first := login.Child(ctx)
			check(first.Resolve(ctx))
			time.Sleep(100 * time.Millisecond)
			first.Release()
			time.Sleep(time.Duration(i/2) * time.Millisecond)
			second := login.Child(ctx)
			check(second.Resolve(ctx))
			time.Sleep(100 * time.Millisecond)
			revoke(t, <-w.grants)
			if err := call(ctx, second, 1); !errors.Is(err, vat.Revoked) {
				t.Fatalf("round %d: Call() = %v", i, err)
			}
		}
	})
}
