package names

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport/vatnet"
)

// Retire moves reconnecting references from this node's objects to other hosts: see [Find]. It waits until all calls
// sent here have arrived or ctx is done. No call is lost if the node leaves the cluster first, then calls Retire, and
// then shuts down its vat.
//
// Afterward, other nodes can't look up this node's objects. Call Retire at most once, before Close.
func (r *Registry) Retire(ctx context.Context) {
	r.mu.Lock()
	host := r.host
	r.host = capnp.Client{}
	r.mu.Unlock()
	close(r.hostServer.stopping)
	host.Release()
	select {
	case <-r.hostServer.unused:
	case <-ctx.Done():
	}
}

// hostServer tells vats with live references that this node stops. It serves the capability that lookup in names.capnp
// returns as host.
type hostServer struct {
	name     string
	stopping chan struct{} // closed when the node begins to stop
	unused   chan struct{} // closed when no vat has the capability any more
}

// UntilBroken implements vatnet.Watched.
func (h *hostServer) UntilBroken(ctx context.Context, call vatnet.Watched_untilBroken) error {
	call.Go()
	select {
	case <-h.stopping:
		return disconnected("node %s is stopping", h.name)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Shutdown implements server.Shutdowner.
func (h *hostServer) Shutdown() { close(h.unused) }
