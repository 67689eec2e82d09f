package api

import (
	"context"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
)

// TestConfigRefused makes vats with invalid settings.
func TestConfigRefused(t *testing.T) {
	_, offer := newProbe()
	defer offer.Release()
	serve := func(*vat.Vat) (capnp.Client, error) { return capnp.Client{}, nil }
	for _, tt := range []struct {
		want string
		set  func(*vat.Config)
	}{
		{"Config.Network is nil", func(c *vat.Config) { c.Network, c.Directory = nil, transport.NewMemory() }},
		{"both Bootstrap and Serve", func(c *vat.Config) { c.Bootstrap, c.Serve = capnp.Client(offer), serve }},
		{"both BootstrapFor and Serve", func(c *vat.Config) {
			c.Serve, c.BootstrapFor = serve, func(transport.VatID) capnp.Client { return capnp.Client{} }
		}},
		{"an interceptor that is nil", func(c *vat.Config) { c.ClientInterceptors = []vat.ClientInterceptor{nil} }},
		{"Config.Limits.Idle is -1s", func(c *vat.Config) { c.Limits.Idle = -time.Second }},
		{"EarlyReturn[0] (0x7.1) names no capability", func(c *vat.Config) {
			c.EarlyReturn = []vat.EarlyReturn{{Interface: 7, Method: 1}}
		}},
		{"EarlyReturn[0] (0x7.1) has a path of 0 fields", func(c *vat.Config) {
			c.EarlyReturn = []vat.EarlyReturn{{Interface: 7, Method: 1, Caps: [][]uint16{{}}}}
		}},
	} {
		network, err := transport.NewMemory().Vat("alice", transport.Config{})
		if err != nil {
			t.Fatal(err)
		}
		cfg := vat.Config{Network: network}
		tt.set(&cfg)
		v, err := vat.New(cfg)
		if err == nil {
			kernel.Of(v).Abort()
		}
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("New() = %v, want an error with %q", err, tt.want)
		}
		network.Close()
	}
}

// TestEarlyReturnNested calls a method that returns early, with capabilities deep in its results. They arrive before the
// call's own promise resolves, and lead to the capabilities that the method returns later.
func TestEarlyReturnNested(t *testing.T) {
	inWorld(t, func(w *world) {
		bob := w.start("bob", func(cfg *vat.Config, _ *transport.Config) {
			nested := []uint16{1, 1} // the field nested of the results, and its field probe
			deeper := []uint16{1, 2, 1}
			cfg.EarlyReturn = []vat.EarlyReturn{{Interface: testapi.Probe_TypeID, Method: 10, Caps: [][]uint16{nested, deeper}}}
		})
		resolver := bob.promise()
		promised := w.at("alice").kept("bob")
		defer promised.Release()
		first, one := newProbe()
		second, two := newProbe()
		answer, release := promised.Many(w.Context(), func(p testapi.Group) error {
			nested, err := p.NewNested()
			if err != nil {
				return err
			}
			if err := nested.SetProbe(one); err != nil {
				return err
			}
			deeper, err := nested.NewNested()
			if err != nil {
				return err
			}
			return deeper.SetProbe(two)
		})
		defer release()
		soon, cancel := context.WithTimeout(w.Context(), time.Minute)
		defer cancel()
		select {
		case <-answer.Done():
		case <-soon.Done():
			w.Fatal("Many() has not returned before the promise resolved")
		}
		results, err := answer.Struct()
		if err != nil {
			w.Fatalf("Many() = %v", err)
		}
		nested, err := results.Nested()
		if err != nil {
			w.Fatal(err)
		}
		deeper, err := nested.Nested()
		if err != nil {
			w.Fatal(err)
		}
		resolver.Fulfill(bob.connected("carol").AddRef())
		for _, c := range []testapi.Probe{nested.Probe(), deeper.Probe()} {
			if err := note(w.Context(), c, 1); err != nil {
				w.Errorf("Note() of a result = %v", err)
			}
		}
		first.wantNotes(w, 1)
		second.wantNotes(w, 1)
	}, "alice", "carol")
}
