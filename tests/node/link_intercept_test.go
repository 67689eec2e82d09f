package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// TestLinkBehindInterceptor shows that an interceptor that requires a tenant checks a guest's calls, but not the opening of its link.
func TestLinkBehindInterceptor(t *testing.T) {
	simulateLinks(t, func(t *testing.T, sim *nodetest.Simulation, open openIssuer) {
		var isGuarded atomic.Bool
		node := sim.Start("host", func(c *vatwork.Config) {
			c.ServerInterceptors = []vat.ServerInterceptor{func(ctx context.Context, _ vat.ServerCall, next func(context.Context) error) error {
				if isGuarded.Load() && vat.Metadata(ctx)["tenant"] == "" {
					return errors.New("set a tenant")
				}
				return next(ctx)
			}}
		})
		noError(t, serveRooms(t.Context(), node, "room", saved.ServeOptions{}, func() *room { return new(room) }))
		uri, err := open(node).SaveKey(t.Context(), "room", "hall")
		noError(t, err)
		isGuarded.Store(true)
		guest := dialLink(t, uri)
		noError(t, guest.Tell(vat.WithMetadata(t.Context(), "tenant", "ann"), 1, api.Sender{}))
		if err := guest.Tell(t.Context(), 1, api.Sender{}); !strings.Contains(fmt.Sprint(err), "set a tenant") {
			t.Errorf("a call without a tenant = %v", err)
		}
	})
}
