package narrow

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

var handedOff = []string{"narrowed", "twice", "dave", "stored"}

func TestDerivedReferenceIsDirect(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		for _, how := range append(handedOff, "counted", "found", "limited") {
			want := "carol"
			if !slices.Contains(handedOff, how) {
				want = "bob"
			}
			x := w.object(ctx, how)
			if got := w.Node("bob").Member().NameOf(vat.HostOf(w.alice.Vat(), x)); got != want {
				t.Errorf("%s: the reference leads to %q, want %s", how, got, want)
			}
		}
	})
}

func TestHostWithoutTheFeatureIsProxied(t *testing.T) {
	for features, want := range map[transport.Features]string{transport.AllFeatures: "carol", transport.AllFeatures &^ (1 << vatnet.Feature_permits): "bob"} {
		synctest.Test(t, func(t *testing.T) {
			ctx, memory := t.Context(), transport.NewMemory()
			startVat := func(name string, features transport.Features) *vat.Vat {
				network := must(memory.Vat(name, transport.Config{Features: features}))
				v := must(vat.New(vat.Config{Network: network, Directory: memory, Offer: api.NewReceiver(new(recorder))}))
				t.Cleanup(func() { kernel.Of(v).Abort() })
				return v
			}
			bob, carol := startVat("bob", 0), startVat("carol", features)
			login, grant, err := vat.Narrow(ctx, bob, api.NewReceiver(tenant{next: vat.Bootstrap[api.Receiver](ctx, bob, carol.ID())}))
			check(err)
			x := login.Child(ctx)
			check(errors.Join(call(ctx, x, 1), x.Resolve(ctx)))
			synctest.Wait()
			if isAtHost := len(carol.Narrowed()) > 0; isAtHost != (want == "carol") {
				t.Errorf("%s doesn't check the reference", want)
			}
			check(grant.Revoke(ctx))
			if err := call(ctx, x, 1); !errors.Is(err, vat.Revoked) {
				t.Errorf("after the revocation: %v", err)
			}
		})
	}
}

func TestChainTakesNoExtraHop(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		w.object(ctx, "narrowed")
		took := func(f func()) float64 {
			start := time.Now()
			for range 50 {
				f()
			}
			return float64(time.Since(start))
		}
		hop := took(func() { check(w.front.Get(ctx, "plain").Resolve(ctx)) }) / 2
		hops := map[string]float64{}
		for _, how := range []string{"plain", "narrowed"} {
			hops[how] = took(func() { must(w.front.Get(ctx, how).Child(ctx).Child(ctx).Call(ctx, 0, api.Sender{})) }) / hop
		}
		if t.Log(hops); hops["narrowed"] > hops["plain"]+0.5 {
			t.Errorf("hops: %v", hops)
		}
	})
}

// TestOrder sends a stream while its reference moves from node to node.
func TestOrder(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		w.Degrade(0, 10*time.Millisecond)
		for _, how := range handedOff {
			for round := range longtests.Pick(2, 40) {
				x, before := w.front.Get(ctx, how).Child(ctx), len(w.record())
				if round%2 == 0 || how == "stored" {
					x = x.Child(ctx)
				}
				for i := range uint32(60) {
					check(x.Stream(ctx, i, api.Sender{}))
					time.Sleep(2 * time.Millisecond)
				}
				must(x.Call(ctx, 60, api.Sender{}))
				if got := w.record()[before:]; len(got) != 61 || !slices.IsSorted(got) {
					t.Fatalf("%s: got %v", how, got)
				}
			}
		}
	})
}

func TestTermsHoldAtTheHost(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		x := w.object(ctx, "only")
		for _, x := range []api.Receiver{x, x.Child(ctx), w.front.Get(ctx, "only").Child(ctx)} {
			if err := x.Tell(ctx, 0, api.Sender{}); !errors.Is(err, vat.Forbidden) {
				t.Errorf("Tell() = %v, want that it is forbidden", err)
			}
		}
		counted := w.object(ctx, "counted")
		check(errors.Join(call(ctx, counted, 1), call(ctx, counted, 1)))
		if err := call(ctx, counted, 1); !errors.Is(err, vat.Forbidden) {
			t.Errorf("the sixth call: %v, want that it is forbidden", err)
		}
		time.Sleep(50 * time.Second)
		w.pause("bob", 10*time.Second)
		check(call(ctx, x, 1))
		time.Sleep(8 * time.Second)
		if err := call(ctx, x, 1); !errors.Is(err, vat.Revoked) {
			t.Errorf("after the expiry: %v", err)
		}
		time.Sleep(3 * time.Second)
	})
}

// TestShortChainEndsAtTheGate pipelines a single call, for which a host can send its object along with the answer.
func TestShortChainEndsAtTheGate(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		w.object(ctx, "plain") // Bob sees that carol reaches alice.
		for range 3 {
			login := w.front.Get(ctx, "only")
			check(login.Resolve(ctx))
			x := login.Child(ctx)
			check(errors.Join(call(ctx, x, 1), x.Resolve(ctx)))
			if err := x.Tell(ctx, 0, api.Sender{}); !errors.Is(err, vat.Forbidden) {
				t.Errorf("Tell() = %v, want that it is forbidden", err)
			}
			revoke(t, <-w.grants)
			if err := call(ctx, x, 1); !errors.Is(err, vat.Revoked) {
				t.Errorf("after the revocation: %v", err)
			}
		}
	})
}

// A session revokes itself when it is told to.
type session struct {
	tenant
	grant   **vat.Grant
	revoked chan error
}

func (s session) Tell(ctx context.Context, _ uint32, _ api.Sender) error {
	s.revoked <- (*s.grant).Revoke(ctx)
	return nil
}

// TestLogoutMethod calls Revoke with a context that the revocation cancels.
func TestLogoutMethod(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		bob := w.Node("bob")
		var grant *vat.Grant
		s := session{tenant{next: vatwork.Find[api.Receiver](bob, "carol")}, &grant, make(chan error, 1)}
		login, grant, err := vat.Narrow(ctx, bob.Vat(), api.NewReceiver(s))
		check(err)
		x := login.Child(ctx)
		defer x.Release()
		check(call(ctx, x, 1))
		_ = login.Tell(ctx, 0, api.Sender{})
		if err := <-s.revoked; err != nil {
			t.Error(err)
		}
	})
}

// TestRevokeAtHost does what the dashboard of a derived reference's host does.
func TestRevokeAtHost(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		login := w.front.Get(ctx, "narrowed")
		x := login.Child(ctx)
		check(call(ctx, x, 1))
		carol := w.Node("carol").Vat()
		if !carol.RevokeNarrowed(carol.Narrowed()[0].ID) {
			t.Error("the reference wasn't found")
		}
		for _, x := range []api.Receiver{x, login} {
			if err := x.Child(ctx).Resolve(ctx); !errors.Is(err, vat.Revoked) {
				t.Errorf("after the revocation: %v", err)
			}
		}
		if n := w.guards("bob"); n > 0 {
			t.Errorf("bob still has %d narrowed references", n)
		}
	})
}

func TestReleaseFreesBranch(t *testing.T) {
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		state := func() string {
			time.Sleep(5 * time.Second)
			return fmt.Sprint(w.guards("bob"), w.guards("carol"), w.guards("dave")-1) // besides that of "limited"
		}
		for _, how := range []string{"narrowed", "dave"} {
			login := w.front.Get(ctx, how)
			var all []api.Receiver
			for i := range 20 {
				all = append(all, login.Child(ctx))
				check(errors.Join(call(ctx, all[i], 1), all[i].Resolve(ctx)))
			}
			if got := state(); got != "1 1 0" {
				t.Errorf("%s: bob, carol and dave have %s guards, want 1 1 0", how, got)
			}
			for _, x := range all {
				x.Release()
			}
			if got := state(); got != "1 0 0" {
				t.Errorf("%s: after the release, they have %s guards, want 1 0 0", how, got)
			}
			w.Partition("bob") // Revoke has nobody to ask.
			check((<-w.grants).Revoke(ctx))
			w.Heal()
		}
	})
}

// TestMemoryIsFlat measures the whole process, which has all nodes.
func TestMemoryIsFlat(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		login := w.front.Get(ctx, "narrowed")
		kept := login.Child(ctx) // so that the branch stays
		defer kept.Release()
		heapAfter := func(references int) int {
			for range references / 100 {
				var all [100]api.Receiver
				for i := range all {
					all[i] = login.Child(ctx)
				}
				for _, x := range all {
					check(x.Resolve(ctx))
					x.Release()
				}
			}
			time.Sleep(time.Minute)
			runtime.GC()
			runtime.GC()
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			return int(m.HeapAlloc)
		}
		before, n := heapAfter(2000), longtests.Pick(4000, 100_000)
		growth := heapAfter(n) - before
		if t.Logf("%d references have left %d bytes", n, growth); growth > 500_000 {
			t.Error("the heap has grown")
		}
	})
}

// TestPipelineKeepsSlowCall keeps only the last reference of a chain, while a call in its middle is queued.
func TestPipelineKeepsSlowCall(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, ctx context.Context, w *world) {
		carol := must(vatwork.Lookup[api.Receiver](ctx, w.alice, "carol"))
		for _, how := range []string{"narrowed", "twice", "dave"} {
			start(func() error { return carol.Tell(ctx, 2, api.Sender{}) })
			login := w.front.Get(ctx, how)
			child := login.Child(ctx)
			x := child.Child(ctx)
			login.Release()
			child.Release()
			must(x.Call(ctx, 1, api.Sender{}))
		}
	})
}
