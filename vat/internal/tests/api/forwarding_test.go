package api

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// passOn returns Alice's reference to a promise of Bob's, and a function that resolves it to g, an object of Carol's.
func (h *hall) passOn(g greeting.Greeter) (x greeting.Greeter, resolve func()) {
	promise, resolver := vat.NewPromise[greeting.Greeter](h.at("bob").Vat)
	ofBob := h.give(g, "carol", "bob")
	return h.give(h.keep(promise), "bob", "alice"), func() {
		synctest.Wait()
		resolver.Fulfill(ofBob)
		synctest.Wait()
	}
}

func startGreet(ctx context.Context, g greeting.Greeter) (wait func() error) {
	return vat.Start(ctx, func(ctx context.Context) error {
		_, err := g.Greet(ctx, "")
		return err
	})
}

func echoName(_ context.Context, name string) (string, error) { return name, nil }

func withoutFeature(f transport.Features) option {
	return func(_ *vat.Config, cfg *transport.Config) { cfg.Features = transport.AllFeatures &^ f }
}

// TestWhyProxied passes one call on through a promise. Bob counts it unless its results bypass him.
func TestWhyProxied(t *testing.T) {
	off := func(cfg *vat.Config, _ *transport.Config) { cfg.ProxyCalls = true }
	earlier := withoutFeature(1 << vatnet.Feature_defaultForwarding)
	for _, tt := range []struct {
		name, reason string
		with         map[string]option
	}{
		{"by default", "", nil},
		{"off at Bob", "disabled", map[string]option{"bob": off}},
		{"off at Alice", "disabled", map[string]option{"alice": off}},
		{"Alice is older", "unsupported", map[string]option{"alice": earlier}},
		{"Carol is older", "unsupported", map[string]option{"carol": earlier}},
		{"Alice refuses Carol", "no_route", map[string]option{"alice": refusing("carol")}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inHall(t, func(h *hall) {
				for _, name := range []string{"alice", "bob", "carol"} {
					if with := tt.with[name]; with != nil {
						h.start(name, with)
					} else {
						h.start(name)
					}
				}
				x, resolve := h.passOn(h.spawn("carol", "x", echoName))
				wait := startGreet(h.Context(), x)
				resolve()
				if err := wait(); err != nil {
					h.Error(err)
				}
				for _, p := range h.at("bob").Proxied() {
					if want := map[string]uint64{tt.reason: 1}[p.Reason]; p.Calls != want {
						h.Errorf("%d calls were proxied as %s, want %d", p.Calls, p.Reason, want)
					}
				}
			})
		})
	}
}

// TestAnswersOvertakeReturns has more answers reach Alice before Bob's Returns than Limits.Parked allows. No call fails.
func TestAnswersOvertakeReturns(t *testing.T) {
	inHall(t, func(h *hall) {
		h.start("alice", limited(vat.Limits{Parked: 4}))
		x, resolve := h.passOn(h.spawn("carol", "x", echoName))
		var waits []func() error
		for range 50 {
			waits = append(waits, startGreet(h.Context(), x))
		}
		h.link("bob", "alice").Hold()
		resolve()
		h.link("bob", "alice").Free()
		for i, wait := range waits {
			if err := wait(); err != nil {
				h.Errorf("call %d: %v", i, err)
			}
		}
		if n := h.at("alice").Exceeded()["Parked"]; n > 0 {
			h.Errorf("%d answers to open calls were declined", n)
		}
	}, "bob", "carol")
}

// TestShutdownWaitsForMeeting shuts Bob or Alice down while Carol's answer to a forwarded call is on its way.
func TestShutdownWaitsForMeeting(t *testing.T) {
	for _, name := range []string{"bob", "alice"} {
		t.Run(name, func(t *testing.T) {
			inHall(t, func(h *hall) {
				g := h.spawn("carol", "x", echoName)
				x, relay := vat.NewRelay[greeting.Greeter](h.at("bob").Vat)
				relay.Connect(vat.ToClient(h.at("bob").Vat, h.give(g, "carol", "bob")))
				x = h.give(h.keep(x), "bob", "alice")
				h.at("alice").connected("carol")
				h.link("carol", "alice").Hold()
				wait := startGreet(h.Context(), x)
				synctest.Wait()
				time.AfterFunc(time.Second, h.link("carol", "alice").Free)
				h.at(name).closed = true
				if err := errors.Join(h.at(name).Shutdown(h.Context()), wait()); err != nil {
					h.Error(err)
				}
				relay.End(errors.New("over"))
			}, "alice", "bob", "carol")
		})
	}
}

// TestDeadlockThroughForwarder has a cycle through a forwarded call whose two ends can't connect.
func TestDeadlockThroughForwarder(t *testing.T) {
	inHall(t, func(h *hall) {
		h.start("carol", refusing("alice"))
		var toCarol, toAlice greeting.Greeter
		a := h.spawn("alice", "a", func(ctx context.Context, s string) (string, error) { return toCarol.Greet(ctx, s) })
		c := h.spawn("carol", "c", func(ctx context.Context, s string) (string, error) { return toAlice.Greet(ctx, s) })
		toCarol, toAlice = h.give(h.give(c, "carol", "bob"), "bob", "alice"), h.give(h.give(a, "alice", "bob"), "bob", "carol")
		ctx, cancel := context.WithCancel(h.Context())
		defer time.AfterFunc(time.Minute, cancel).Stop()
		if _, err := a.Greet(ctx, ""); !errors.Is(err, vat.Deadlock) {
			h.Errorf("Greet() = %v, want a deadlock", err)
		}
	}, "alice", "bob")
}

// TestHandoffAfterTailCall counts the reference that a tail call returns from a third vat.
func TestHandoffAfterTailCall(t *testing.T) {
	inWorld(t, func(w *world) {
		alice, bob, carol := w.at("alice"), w.at("bob"), w.at("carol")
		carol.object.keep(carol.local.AddRef())
		bob.object.keep(bob.spawnTail(bob.connected("carol").AddRef()))
		tail := alice.kept("bob")
		defer tail.Release()
		answer, release := tail.Kept(w.Context(), nil)
		defer release()
		if _, err := answer.Struct(); err != nil {
			w.Fatal(err)
		}
		if got := alice.Handoffs(); got != (vat.Handoffs{Accepted: 1}) {
			w.Errorf("Handoffs() = %+v, want one that was accepted", got)
		}
	}, "alice", "bob", "carol")
}

// TestCallerOfUnlistedForwarder passes a call on through a vat that Carol's directory doesn't list. She doesn't believe
// who made the call, but knows that Bob did not.
func TestCallerOfUnlistedForwarder(t *testing.T) {
	inHall(t, func(h *hall) {
		h.start("carol", func(cfg *vat.Config, _ *transport.Config) { cfg.Directory = nil })
		var got vat.CallerInfo
		x, resolve := h.passOn(h.spawn("carol", "x", func(ctx context.Context, _ string) (string, error) {
			got = vat.Caller(ctx)
			return "", nil
		}))
		wait := startGreet(h.Context(), x)
		resolve()
		if err, want := wait(), (vat.CallerInfo{ID: id("bob"), Name: "bob", IsProxy: true}); err != nil || got != want {
			h.Errorf("Caller() = %+v, %v, want %+v", got, err, want)
		}
	}, "alice", "bob")
}

// TestPipelinedCallTrips counts the one-way trips of a pipelined first call between vats that have sessions.
func TestPipelinedCallTrips(t *testing.T) {
	const trip = 20 * time.Millisecond
	for want, proxies := range map[time.Duration]bool{3: false, 4: true} {
		inHall(t, func(h *hall) {
			bob := h.start("bob", func(cfg *vat.Config, _ *transport.Config) { cfg.ProxyCalls = proxies })
			bob.object.keep(bob.connected("carol").AddRef())
			h.at("alice").connected("carol")
			broker := h.at("alice").connected("bob")
			h.eachLink(func(l *transport.Link) { l.Delay(trip, nil) })
			defer h.undelay()
			began := time.Now()
			kept, release := broker.Kept(h.Context(), nil)
			defer release()
			if err := note(h.Context(), kept.Probe(), 1); err != nil || time.Since(began) != want*trip {
				h.Errorf("with ProxyCalls %v, the call took %v, want %v: %v", proxies, time.Since(began), want*trip, err)
			}
			time.Sleep(time.Second)
		}, "alice", "carol")
	}
}
