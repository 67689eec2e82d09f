package names

import (
	"context"

	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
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
	r.host = ref.Ref{}
	own := map[string]bool{}
	for name, o := range r.table.own {
		if o.held && o.Publisher == r.cfg.ID {
			own[name] = false
		}
	}
	r.mu.Unlock()
	if r.stopPhase() != stop.Serving {
		kernel.Of(r.vat).Stop.SetOwnNames(own)
	}
	r.retire()
	host.Release()
	select {
	case <-r.retired:
	case <-ctx.Done():
	}
}

// stopPhase returns the phase of the vat's stop. It doesn't wait for Start.
func (r *Registry) stopPhase() stop.Phase {
	select {
	case <-r.ready:
		return kernel.Of(r.vat).Stop.Phase()
	default:
		return stop.Serving
	}
}

// keepForShutdowns is called before a stop releases the published objects. Actors' Shutdown methods are still to run, and may
// look up a name that only this node has. So it keeps the objects that needn't be released, until the vat closes.
func (r *Registry) keepForShutdowns() {
	sole, kept := map[string]bool{}, map[string]ref.Ref{}
	r.mu.Lock()
	for name, o := range r.table.own {
		isSole := !o.isShared() || storeapi.IsLinks(name) // A shared store has a group's name, but only one node at a time.
		if o.held && o.Publisher == r.cfg.ID && isSole {
			kept[name] = kernel.Copy(o.pub.published)
		}
	}
	r.mu.Unlock()
	for name, c := range kept {
		sole[name] = engine.RefIn(c).HasStopped()
		if !engine.RefIn(c).OutlivesName() {
			c.Release()
			delete(kept, name)
		}
	}
	kernel.Of(r.vat).Stop.SetOwnNames(sole) // A group's other members remain.
	r.mu.Lock()
	defer r.mu.Unlock()
	r.kept = kept
	context.AfterFunc(kernel.Of(r.vat).Local.Closed(), func() {
		r.mu.Lock()
		r.kept = nil
		r.mu.Unlock()
		for _, c := range kept {
			c.Release()
		}
	})
}

// keptOffer returns an object of keepForShutdowns, for a lookup that has found no other host.
func (r *Registry) keptOffer(q query) (_ offer, ok bool) {
	r.mu.Lock()
	c := kernel.Copy(r.kept[q.name])
	r.mu.Unlock()
	if !c.IsValid() || q.client != r.cfg.ID || !engine.RefIn(c).OutlivesName() {
		c.Release()
		return offer{}, false
	}
	return offer{Record: Record{Name: q.name, State: Gone, Holder: r.cfg.ID, Publisher: r.cfg.ID}, cap: c}, true
}

// These calls keep names working while a vat stops.
func init() {
	capability.DeclareClass(stop.Background, directoryapi.PeerMethods(nil, nil), "lookup", "describe", "watch", "claim", "tell")
	capability.DeclareClass(stop.Background, directoryapi.PublicationMethods(nil, nil), "ended")
	capability.DeclareClass(stop.Background, directoryapi.WatcherMethods(nil, nil), "changed")
}

// hostServer tells vats with live references that this node stops, or that their name has moved. It serves the capability that lookup in names.capnp
// returns as host.
type hostServer struct {
	name       string
	stopping   <-chan struct{} // closed when the holders of the capability have to leave
	superseded <-chan struct{} // see lease; may be nil
}

var untilBrokenMethod = vatnet.Watched_Methods(nil, nil)[0].Method

// serve returns an object for h. onUnused is called when no vat has it any more. The caller must release the reference.
func (h *hostServer) serve(onUnused func()) (ref.Ref, engine.Weak) {
	return newShared([]ref.Method{h.method()}, h, onUnused)
}

func (h *hostServer) method() ref.Method { return ref.Handle(&untilBrokenMethod, h.untilBroken) }

// untilBroken implements that method of Watched in vatnet.capnp.
func (h *hostServer) untilBroken(ctx context.Context, call *ref.Incoming) error {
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
