package gocapnp

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A promiseHook is the hook of a client whose final destination is not known yet. go-capnp replaces it when the promise is resolved, and
// Client.Resolve waits for that.
type promiseHook struct {
	hook
	client  capnp.WeakClient
	fulfill func(capnp.Client)
	awaited *graph.Reference // notifies the hook when it moves; nil once the hook is resolved. It belongs to the loop
}

// newPromiseHook returns a client and its hook. The caller must call follow next, in a turn.
func (a *Adapter) newPromiseHook() (capnp.Client, *promiseHook) {
	h := &promiseHook{hook: hook{adapter: a, to: engine.NewOwnedRef(a.Engine, nil)}}
	c, fulfill := capnpbugs.NewPromisedClient(h)
	h.client, h.fulfill = c.WeakRef(), fulfill
	return c, h
}

// follow sets the destination of h, in a turn. It takes ownership of d.
func (h *promiseHook) follow(d graph.Destination) {
	h.to.Lead(d)
	if r := unresolved(graph.End(d)); r != nil {
		attach(r, h.client)
	}
	h.await()
}

// Moved implements graph.Watcher.
func (h *promiseHook) Moved(*graph.Reference) { h.await() }

// await resolves h if its final destination is known, or else waits for that, in a turn. It picks up a capability of a third vat at once,
// because code that has waited for a promise is going to call it.
func (h *promiseHook) await() {
	to := h.destination()
	defer to.Release()
	graph.PickUpEagerly(to)
	end := graph.End(to)
	if h.awaited = unresolved(end); h.awaited != nil {
		h.awaited.Watch(h)
		return
	}
	c, ok := attachedTo(end)
	if !ok {
		c = h.adapter.newClient(end.Hold())
		attach(end, h.client) // c is released as soon as h is resolved to it
	}
	if proxyAt(end) == nil {
		h.adapter.After(turns.Func(func() { h.resolve(c) }))
		return
	}
	h.adapter.Runners.Go(func() {
		if leadsToCycle(c) {
			c.Release()
			c = capnp.ErrorClient(errCycle)
		}
		h.resolve(c)
	})
}

// resolve makes go-capnp replace h with the hook of c, and takes ownership of c. It must not run in a turn.
func (h *promiseHook) resolve(c capnp.Client) {
	if s := h.streaming.Load(); s != nil {
		continueStream(c, s)
	}
	h.fulfill(c)
	c.Release()
}

// unresolved returns d if it is a reference that waits to be resolved, or nil. A contact does not wait: it is picked up with the first call.
func unresolved(d graph.Destination) *graph.Reference {
	if r, ok := d.(*graph.Reference); ok && r.State() != graph.AtContact {
		return r
	}
	return nil
}

func (h *promiseHook) Shutdown() {
	h.adapter.Loop.Post(turns.Func(func() {
		if h.awaited != nil {
			h.awaited.Unwatch(h)
		}
	}))
	h.to.Release()
}
