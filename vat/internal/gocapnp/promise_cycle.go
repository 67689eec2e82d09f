package gocapnp

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
)

// A vat sees a promise of another vat in this process as a proxy: an object that forwards its calls to a client. So if such promises
// are resolved to each other, no vat sees the cycle, and its members keep each other alive. But the promiseHook of one proxy's client
// is notified of the resolution that closes the cycle. It resolves that client to an error instead.

var errCycle = fault.ErrorOf(graph.ErrCycle)

// proxyAt returns the proxy that d is, in a turn, or nil.
func proxyAt(d graph.Destination) *clientObject {
	if o, ok := engine.TagOf(d).(*clientObject); ok && o.isOfVat {
		return o
	}
	return nil
}

// leadsToCycle reports whether a call on c would pass a proxy twice. It waits for a turn of each vat on the route.
func leadsToCycle(c capnp.Client) bool {
	seen := map[*clientObject]bool{}
	for s := c.Snapshot(); ; {
		var proxy *clientObject
		var next capnp.ClientSnapshot
		if h := hookOf(s); h != nil {
			h.adapter.Loop.Run(func() {
				d := h.destination()
				defer d.Release()
				if proxy = proxyAt(graph.End(d)); proxy != nil && !seen[proxy] {
					next = proxy.client.Snapshot()
				}
			})
		}
		s.Release()
		if proxy == nil || seen[proxy] {
			return proxy != nil
		}
		s, seen[proxy] = next, true
	}
}
