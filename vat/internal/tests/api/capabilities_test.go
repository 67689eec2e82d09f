package api

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// A generous object returns five new probes from Many.
type generous struct {
	*probe
	given []*probe
}

func (*generous) Shutdown() {}

func (g *generous) Many(_ context.Context, call testapi.Probe_many) error {
	r, err := call.AllocResults()
	if err != nil {
		return err
	}
	return g.fill(r.NewProbes(5))
}

// fill puts new probes into a list.
func (g *generous) fill(list testapi.Probe_List, err error) error {
	for i := range list.Len() {
		p, client := newProbe()
		g.given = append(g.given, p)
		err = errors.Join(err, list.Set(i, client))
	}
	return err
}

// TestTooManyCapabilities sends more capabilities than the receiver accepts, in parameters and in results. Only that call fails. Its
// capabilities are released, and the session continues.
func TestTooManyCapabilities(t *testing.T) {
	strict := func(cfg *vat.Config, _ *transport.Config) { cfg.Limits.Capabilities = 4 }
	for _, tt := range []struct {
		name       string
		alice, bob func(*vat.Config, *transport.Config)
		params     bool
	}{
		{"parameters", func(*vat.Config, *transport.Config) {}, strict, true},
		{"results", strict, func(*vat.Config, *transport.Config) {}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				g := &generous{probe: &probe{}}
				w.start("bob", tt.bob, func(cfg *vat.Config, _ *transport.Config) {
					cfg.Bootstrap.Release()
					cfg.Bootstrap = capnp.Client(testapi.Probe_ServerToClient(g))
				})
				alice := w.start("alice", tt.alice)
				bob := alice.connected("bob")
				before := alice.Tables()
				answer, release := bob.Many(w.Context(), func(p testapi.Group) error {
					if !tt.params {
						return nil
					}
					return g.fill(p.NewProbes(5))
				})
				_, err := answer.Struct()
				release()
				w.wantError("Many() with 5 capabilities, where 4 are allowed", err, exc.Failed, "Limits.Capabilities allows 4")
				for _, p := range g.given {
					receive(w, "shutdown of a capability that was refused", p.shut)
				}
				if err := note(w.Context(), bob, 1); err != nil {
					w.Errorf("a call on the same session = %v", err)
				}
				synctest.Wait()
				if after := alice.Tables(); after != before {
					w.Errorf("alice holds %+v after the call, and held %+v before", after, before)
				}
			})
		})
	}
}
