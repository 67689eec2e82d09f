package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// The programs in this file work if all calls are proxied, and must also work if they are forwarded.

// proxiedAndForwarded runs f twice. start is like world.start, and sets Config.ProxyCalls in the first run.
func proxiedAndForwarded(t *testing.T, f func(w *world, start func(string, ...option) *member)) {
	for _, mode := range []string{"proxied", "forwarded"} {
		t.Run(mode, func(t *testing.T) {
			inWorld(t, func(w *world) {
				f(w, func(name string, with ...option) *member {
					return w.start(name, append(with, func(cfg *vat.Config, _ *transport.Config) { cfg.ProxyCalls = mode == "proxied" })...)
				})
			})
		})
	}
}

// onlyConnectsTo makes a vat's connections with all other peers fail: at once, or by a timeout if isSilent is set.
func onlyConnectsTo(name string, isSilent bool) option {
	return func(_ *vat.Config, cfg *transport.Config) {
		cfg.Admit = func(ctx context.Context, peer transport.VatID) error {
			if peer == id(name) {
				return nil
			}
			if isSilent {
				<-ctx.Done()
			}
			return errors.New("no route")
		}
	}
}

// pointTo makes m's Kept and Wait return the bootstrap object of another vat.
func (m *member) pointTo(name string) { m.object.keep(m.connected(name).AddRef()) }

// noteAll calls Note with 1 to n, and returns a function that waits for the calls.
func noteAll(ctx context.Context, p testapi.Probe, n uint32) (wait func() error) {
	var ends []func() error
	for i := range n {
		answer, release := p.Note(ctx, ofNote(i+1))
		ends = append(ends, func() error { defer release(); _, err := answer.Struct(); return err })
	}
	return func() error {
		var first error
		failed := 0
		for _, end := range ends {
			if err := end(); err != nil {
				if failed++; first == nil {
					first = err
				}
			}
		}
		if first != nil {
			return fmt.Errorf("%d of %d calls failed, the first with: %w", failed, n, first)
		}
		return nil
	}
}

// TestForwardedBurstThroughChain lets more answers overtake bob's Returns than alice parks.
func TestForwardedBurstThroughChain(t *testing.T) {
	proxiedAndForwarded(t, func(w *world, start func(string, ...option) *member) {
		alice, bob, carol, dave := start("alice", limited(vat.Limits{Parked: 8})), start("bob"), start("carol"), start("dave")
		bob.pointTo("carol")
		carol.pointTo("dave")
		ofBob := alice.connected("bob")
		alice.connected("carol")
		alice.connected("dave")
		w.link("bob", "alice").Hold()
		first, release := ofBob.Kept(w.Context(), nil)
		defer release()
		second, release := first.Probe().Kept(w.Context(), nil)
		defer release()
		wait := noteAll(w.Context(), second.Probe(), 40)
		synctest.Wait()
		w.link("bob", "alice").Free()
		if err := wait(); err != nil {
			w.Error(err)
		}
		dave.object.wantNotes(w, 40)
	})
}

// TestForwardedThroughChainWithLateReturn delays bob's Return by more than Limits.Awaited.
func TestForwardedThroughChainWithLateReturn(t *testing.T) {
	proxiedAndForwarded(t, func(w *world, start func(string, ...option) *member) {
		alice, bob, carol, dave := start("alice"), start("bob"), start("carol"), start("dave")
		bob.pointTo("carol")
		carol.pointTo("dave")
		ofBob := alice.connected("bob")
		alice.connected("carol")
		alice.connected("dave")
		w.link("bob", "alice").Hold()
		first, release := ofBob.Kept(w.Context(), nil)
		defer release()
		second, release := first.Probe().Kept(w.Context(), nil)
		defer release()
		wait := noteAll(w.Context(), second.Probe(), 3)
		time.Sleep(40 * time.Second)
		w.link("bob", "alice").Free()
		if err := wait(); err != nil {
			w.Error(err)
		}
		dave.object.wantNotes(w, 3)
	})
}

// TestRelayedAnswersFitLimits fills most of Limits.Questions with calls whose answers come back through bob.
func TestRelayedAnswersFitLimits(t *testing.T) {
	proxiedAndForwarded(t, func(w *world, start func(string, ...option) *member) {
		limits := limited(vat.Limits{Questions: 64, Answers: 64})
		alice, bob, carol := start("alice", limits), start("bob", limits), start("carol", limits, onlyConnectsTo("bob", false))
		bob.pointTo("carol")
		ofBob := alice.connected("bob")
		w.link("bob", "alice").Hold()
		kept, release := ofBob.Kept(w.Context(), nil)
		defer release()
		var waits []func() error
		promised := kept.Probe() // only once: without package capnpbugs, a second call leaves go-capnp's promise locked
		for range 50 {
			waits = append(waits, noteAll(w.Context(), promised, 1))
			synctest.Wait()
		}
		w.link("bob", "alice").Free()
		for _, wait := range waits {
			if err := wait(); err != nil {
				w.Error(err)
			}
		}
		if got := len(carol.object.noted()); got != 50 {
			w.Errorf("carol has got %d calls, want 50", got)
		}
	})
}

// TestForwardedAnswersFitLimits makes long calls to carol through three vats, and as many directly.
func TestForwardedAnswersFitLimits(t *testing.T) {
	proxiedAndForwarded(t, func(w *world, start func(string, ...option) *member) {
		const each = 12
		limits := limited(vat.Limits{Questions: 16, Answers: 16})
		alice, carol := start("alice", limits), start("carol", limits)
		routes := []testapi.Probe{alice.connected("carol")}
		var ends []testapi.Reference_Future
		for _, name := range []string{"bob1", "bob2", "bob3"} {
			start(name, limits).pointTo("carol")
			answer, release := alice.connected(name).Wait(w.Context(), nil)
			defer release()
			routes = append(routes, answer.Probe())
		}
		for i := len(routes) - 1; i >= 0; i-- {
			for range each {
				answer, release := routes[i].Wait(w.Context(), nil)
				defer release()
				ends = append(ends, answer)
				synctest.Wait()
			}
			if i > 0 {
				w.at(fmt.Sprint("bob", i)).object.goOn <- struct{}{}
				synctest.Wait()
			}
		}
		for range ends {
			carol.object.goOn <- struct{}{}
		}
		for i, end := range ends {
			if _, err := end.Struct(); err != nil {
				w.Fatalf("call %d = %v", i, err)
			}
		}
	})
}

// TestForwardedCallMeetsDeadline makes a call with a short deadline, while dials between alice and carol get no answer.
func TestForwardedCallMeetsDeadline(t *testing.T) {
	proxiedAndForwarded(t, func(w *world, start func(string, ...option) *member) {
		alice, bob, _ := start("alice", onlyConnectsTo("bob", true)), start("bob"), start("carol", onlyConnectsTo("bob", true))
		bob.pointTo("carol")
		ofBob := alice.connected("bob")
		for _, timeout := range []time.Duration{time.Hour, time.Second, 20 * time.Millisecond} {
			kept, release := ofBob.Wait(w.Context(), nil)
			ctx, cancel := context.WithTimeout(w.Context(), timeout)
			began, wait := time.Now(), noteAll(ctx, kept.Probe(), 1)
			synctest.Wait()
			bob.object.goOn <- struct{}{}
			if err, took := wait(), time.Since(began); err != nil || took > 500*time.Millisecond {
				w.Errorf("with a timeout of %v, the call took %v: %v", timeout, took, err)
			}
			cancel()
			release()
			time.Sleep(2 * time.Minute) // until the vats dial again
		}
	})
}

// TestForwardedCallRunsForDays makes a call whose callee never gets a session with the caller.
func TestForwardedCallRunsForDays(t *testing.T) {
	proxiedAndForwarded(t, func(w *world, start func(string, ...option) *member) {
		alice := start("alice", limited(vat.Limits{Results: time.Minute}))
		bob, carol := start("bob"), start("carol", onlyConnectsTo("bob", false))
		bob.pointTo("carol")
		kept, release := alice.connected("bob").Wait(w.Context(), nil)
		defer release()
		long, release := kept.Probe().Wait(w.Context(), nil)
		defer release()
		synctest.Wait()
		bob.object.goOn <- struct{}{}
		time.Sleep(10 * time.Minute)
		carol.object.goOn <- struct{}{}
		if _, err := long.Struct(); err != nil {
			w.Error(err)
		}
	})
}

// TestCanceledForwardedCall cancels a call whose callee has no session with the caller. That exceeds no limit.
func TestCanceledForwardedCall(t *testing.T) {
	proxiedAndForwarded(t, func(w *world, start func(string, ...option) *member) {
		alice, bob, carol := start("alice"), start("bob"), start("carol", onlyConnectsTo("bob", false))
		bob.pointTo("carol")
		kept, releaseKept := alice.connected("bob").Wait(w.Context(), nil)
		ctx, cancel := context.WithCancel(w.Context())
		_, release := kept.Probe().Wait(ctx, nil)
		synctest.Wait()
		bob.object.goOn <- struct{}{}
		synctest.Wait()
		cancel()
		release()
		releaseKept()
		receive(w, "cancellation", carol.object.waited)
		time.Sleep(time.Minute)
		if n := alice.Exceeded()["Awaited"]; n != 0 {
			w.Errorf("Limits.Awaited was exceeded %d times", n)
		}
	})
}

// TestForwardedCallersLeaveSessions lets more vats call carol through bob than she has sessions. Another vat can still connect.
func TestForwardedCallersLeaveSessions(t *testing.T) {
	proxiedAndForwarded(t, func(w *world, start func(string, ...option) *member) {
		bob, carol := start("bob"), start("carol", limited(vat.Limits{Sessions: 8}))
		relayed, relay := vat.NewRelay[testapi.Probe](bob.Vat)
		relay.Connect(vat.ToClient(bob.Vat, bob.connected("carol")))
		bob.object.keep(relayed)
		for i := range 12 {
			kept, release := start(fmt.Sprint("alice", i)).connected("bob").Kept(w.Context(), nil)
			if err := note(w.Context(), kept.Probe(), uint32(i+1)); err != nil {
				w.Error(err)
			}
			release()
		}
		if err := note(w.Context(), start("dave").reach("carol"), 13); err != nil {
			w.Errorf("dave's call = %v", err)
		}
		carol.object.wantNotes(w, 13)
		relay.End(errors.New("the test is over"))
	})
}

// A roster is a cluster's directory, whose members can change.
type roster struct{ members sync.Map }

func (r *roster) NameOf(id transport.VatID) string {
	if _, isMember := r.members.Load(id); isMember {
		return string(id)
	}
	return ""
}

func (r *roster) Addresses(id transport.VatID) []string {
	return register{id: r.NameOf(id) != ""}.Addresses(id)
}

// TestCallerFollowsMembership passes calls on through bob, who joins the cluster during his session with carol.
func TestCallerFollowsMembership(t *testing.T) {
	inWorld(t, func(w *world) {
		cluster := &roster{}
		bob, carol := w.at("bob"), w.start("carol", func(cfg *vat.Config, _ *transport.Config) { cfg.Directory = cluster })
		x := callerRecorder{seen: make(chan seen, 1)}
		carol.object.keep(testapi.Probe_ServerToClient(x))
		ofCarol := bob.kept("carol")
		defer ofCarol.Release()
		relayed, relay := vat.NewRelay[testapi.Probe](bob.Vat)
		relay.Connect(vat.ToClient(bob.Vat, ofCarol))
		defer relay.End(errors.New("the test is over"))
		bob.object.keep(relayed)
		p := w.at("alice").kept("bob")
		defer p.Release()
		for _, isMember := range []bool{false, true} {
			want := vat.CallerInfo{ID: id("bob"), Name: "bob", IsProxy: true}
			if isMember {
				cluster.members.Store(id("bob"), true)
				want = vat.CallerInfo{ID: id("alice"), Name: "alice", Via: id("bob")}
			}
			if err := note(w.Context(), p, 1); err != nil {
				w.Fatal(err)
			}
			if got := (<-x.seen).by; got != want {
				w.Errorf("bob is a member: %v; Caller() = %+v, want %+v", isMember, got, want)
			}
		}
	}, "alice", "bob")
}
