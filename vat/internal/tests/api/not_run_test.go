package api

import (
	"context"
	"errors"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// TestOlderPeerGetsNoNewNotRun refuses the call of a peer whose methods might pass the code on although they have run.
func TestOlderPeerGetsNoNewNotRun(t *testing.T) {
	for _, missing := range []transport.Features{0, 1 << vatnet.Feature_refusals} {
		inWorld(t, func(w *world) {
			alice := w.startLoose("alice", withoutFeatures(missing))
			// Without package capnpbugs, a vat can't tell which methods a capnpc-go server lacks.
			bob := w.startLoose("bob", func(c *vat.Config, _ *transport.Config) {
				c.Bootstrap.Release()
				c.Bootstrap, c.Offer = capnp.Client{}, ref.New(nil, nil)
			})
			x := vat.Bootstrap[greeting.Greeter](context.Background(), alice.Vat, bob.ID())
			defer x.Release()
			_, err := x.Greet(w.Context(), "")
			if exc.TypeOf(err) != exc.Unimplemented || errors.Is(err, vat.NotRun) != (missing == 0) {
				w.Errorf("without the features %b: Greet() = %v, with the code %q", missing, err, vat.CodeOf(err))
			}
		})
	}
}
