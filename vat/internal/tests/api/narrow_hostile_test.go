package api

import (
	"errors"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// TestNarrowRingEnds lets a peer close a ring of gates at the host, and go away. The ring must not hold itself, and with it the memory of
// the peer.
func TestNarrowRingEnds(t *testing.T) {
	for _, echoes := range []int{1, 60} {
		inWorld(t, func(w *world) {
			ctx, alice := w.Context(), w.at("alice")
			promise, resolver := vat.NewPromise[testapi.Probe](alice.Vat)
			defer promise.Release()
			whole, echo := alice.reach("bob"), promise
			for range echoes {
				x, _, err := vat.Narrow(ctx, alice.Vat, whole)
				if err != nil {
					w.Fatal(err)
				}
				defer x.Release()
				answer, release := x.Pass(ctx, func(p testapi.Reference) error { return p.SetProbe(echo.AddRef()) })
				defer release()
				results, err := answer.Struct()
				if err != nil {
					w.Fatal(err)
				}
				echo = results.Probe()
			}
			resolver.Fulfill(echo.AddRef())
			synctest.Wait()
			alice.close()
			synctest.Wait()
			if n := len(w.at("bob").Narrowed()); n > 0 {
				w.Errorf("%d narrowed references are left of a ring of %d", n, echoes)
			}
		}, "alice", "bob")
	}
}

// TestNarrowDeepCallsBounded lets calls wait behind many membranes. The memory of each crossing counts in the share of the peer, until
// the call ends.
func TestNarrowDeepCallsBounded(t *testing.T) {
	const peerBytes, depth, leastBytes = 1 << 20, 32, 256
	inWorld(t, func(w *world) {
		w.start("small", func(cfg *vat.Config, _ *transport.Config) { cfg.Limits.PeerBytes = peerBytes })
		alice := w.at("alice")
		x := alice.reach("small")
		for range depth {
			var grant *vat.Grant
			var err error
			if x, grant, err = vat.Narrow(w.Context(), alice.Vat, x); err != nil {
				w.Fatal(err)
			}
			defer grant.Revoke(w.Context())
			defer x.Release()
		}
		for range 2 {
			var releases []func()
			var refused error
			for refused == nil && len(releases)*depth*leastBytes < peerBytes {
				answer, release := x.Wait(w.Context(), nil)
				releases = append(releases, release)
				synctest.Wait()
				select {
				case <-answer.Done():
					_, refused = answer.Struct()
				default:
					<-w.at("small").object.waiting
				}
			}
			if len(releases) < 10 {
				w.Errorf("only %d calls may wait", len(releases))
			}
			w.wantError("Wait()", refused, exc.Overloaded, "PeerBytes")
			for _, release := range releases {
				release()
				synctest.Wait()
				if waited := w.at("small").object.waited; len(waited) > 0 {
					<-waited
				}
			}
		}
	}, "alice")
}

// TestNarrowClientResults has caller and object in one vat, both with capnpc-go's code. References in results are narrowed all the same.
func TestNarrowClientResults(t *testing.T) {
	inWorld(t, func(w *world) {
		alice := w.at("alice")
		alice.object.keep(alice.local.AddRef())
		x, grant, err := vat.Narrow(w.Context(), alice.Vat, alice.local, vat.Only(testapi.Probe_Methods, "kept"))
		if err != nil {
			w.Fatal(err)
		}
		defer x.Release()
		defer grant.Revoke(w.Context())
		answer, release := x.Kept(w.Context(), nil)
		defer release()
		results, err := answer.Struct()
		if err != nil {
			w.Fatal(err)
		}
		for _, got := range []testapi.Probe{answer.Probe(), results.Probe()} {
			if err := note(w.Context(), got, 1); !errors.Is(err, vat.Forbidden) {
				w.Errorf("Note() on a result = %v, want %q", err, vat.Forbidden)
			}
		}
	}, "alice")
}
