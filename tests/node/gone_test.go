package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/nodetest"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// TestWhyNameIsGone shows that a client learns why a name's actor was stopped, but not why it has panicked.
func TestWhyNameIsGone(t *testing.T) {
	const reason = "the auction has ended"
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, host, member, client := t.Context(), sim.Start("a"), sim.Start("b"), sim.Dial("client")
		for _, name := range []string{"stopped", "panicked"} {
			x, err := vat.Spawn[api.Receiver](host.Vat(), api.ReceiverMethods, func() api.ReceiverServer {
				return seat{subscribe: func(context.Context, api.Receiver) error { panic(reason) }}
			}, vat.Supervised(actors.Policy{Restarts: -1}))
			noError(t, err)
			noError(t, vatwork.Publish(ctx, host, name, x))
			if name == "stopped" {
				noError(t, vat.Stop(ctx, host.Vat(), x, errors.New(reason)))
			} else {
				_ = x.Subscribe(ctx, x)
			}
			time.Sleep(2 * time.Second)
			for at, isTold := range map[vatwork.Finder]bool{member: true, client: name == "stopped"} {
				if _, err := vatwork.Lookup[api.Receiver](ctx, at, name); strings.Contains(fmt.Sprint(err), reason) != isTold {
					t.Errorf("%s: a %T gets %v", name, at, err)
				}
			}
		}
	})
}
