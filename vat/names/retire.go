package names

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/errcode"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/transport/vatnet"
)

// Retire moves reconnecting references from this node's objects to other hosts: see [Find]. It waits until all calls
// sent here have arrived or ctx is done. No call is lost if the node leaves the cluster first, then calls Retire, and
// then shuts down its vat.
//
// Afterward, other nodes can look up this node's objects only as a last resort, for the callbacks of its shutdown. Call
// Retire before Close.
func (r *Registry) Retire(ctx context.Context) {
	r.mu.Lock()
	host := r.host
	r.host = capnp.Client{}
	r.mu.Unlock()
	r.retire()
	host.Release()
	select {
	case <-r.retired:
	case <-ctx.Done():
	}
}

// These calls keep names working while a vat stops.
func init() {
	stop.Declare(stop.Background, directoryapi.PeerMethods(nil, nil), "lookup", "describe", "watch", "claim", "tell", "get")
	stop.Declare(stop.Background, directoryapi.PublicationMethods(nil, nil), "ended")
	stop.Declare(stop.Background, directoryapi.WatcherMethods(nil, nil), "changed")
}

// hostServer tells vats with live references that this node stops, or that their name has moved. It serves the capability that lookup in names.capnp
// returns as host.
type hostServer struct {
	name       string
	stopping   <-chan struct{} // closed when the holders of the capability have to leave
	superseded <-chan struct{} // see lease; may be nil
	onUnused   func()          // called when no vat has it any more
}

// UntilBroken implements vatnet.Watched.
func (h *hostServer) UntilBroken(ctx context.Context, call vatnet.Watched_untilBroken) error {
	call.Go()
	select {
	case <-h.stopping:
		return disconnected("node %s is stopping", h.name)
	case <-h.superseded:
		return errcode.With(disconnected("the name has moved from an object at node %s", h.name), superseded)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Shutdown implements server.Shutdowner.
func (h *hostServer) Shutdown() { h.onUnused() }
