package gocapnp_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/party"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A racingHook is the hook of a promise that resolves while the vat inspects it.
type racingHook struct {
	capnp.ClientHook // nil: the promise must get no calls
	looksLeft        atomic.Int32
	resolve          func()
}

func (h *racingHook) Brand() capnp.Brand {
	if h.looksLeft.Add(-1) == 0 {
		h.resolve()
	}
	return capnp.Brand{}
}

func (*racingHook) Shutdown() {}

type echoBar struct{}

func (echoBar) Creek(_ context.Context, arg string) (string, error) { return arg, nil }

// TestPromiseResolvesDuringLookup resolves a promise to an actor at each point of Adapter.Target. The reference must lead
// to the actor itself, because a proxy refuses idempotency keys.
func TestPromiseResolvesDuringLookup(t *testing.T) {
	for looks := range int32(6) {
		t.Run(fmt.Sprint(looks), func(t *testing.T) {
			v, err := vat.New(vat.Config{})
			if err != nil {
				t.Fatal(err)
			}
			defer kernel.Of(v).Abort()
			actor, err := vat.Spawn[party.CapBar](v, party.CapBarMethods, func() party.CapBarServer { return echoBar{} },
				vat.Admitting(actors.Admission{IdempotencyKeys: true}))
			if err != nil {
				t.Fatal(err)
			}
			defer actor.Release()
			client := vat.ToClient(v, actor)
			defer client.Release()

			hook := &racingHook{}
			promise, resolver := capnp.NewPromisedClient(hook)
			hook.resolve = sync.OnceFunc(func() { resolver.Fulfill(client) })
			hook.looksLeft.Store(looks)
			bar := vat.FromClient[party.CapBar](v, promise)
			defer bar.Release()
			hook.resolve()

			if got, err := bar.Creek(vat.WithIdempotencyKey(t.Context(), "key"), "x"); got != "x" || err != nil {
				t.Errorf("Creek() = %q, %v", got, err)
			}
		})
	}
}
