package gocapnp

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/calls"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A promised is the hook of a client whose destination is not known yet. go-capnp replaces it when
// the promise is resolved, and Client.Resolve waits for that.
type promised struct {
	client
	resolver capnpbugs.Resolver
	self     capnp.WeakClient
	awaited  *graph.Reference // notifies p when it moves; nil once p is resolved. It belongs to the loop
}

// newPromised returns a client and its hook. The caller must call begin on the hook, in a turn.
func (v *Adapter) newPromised() (capnp.Client, *promised) {
	p := &promised{client: client{v: v, to: calls.NewRef(v.Engine, nil)}}
	c, resolver := capnpbugs.NewPromisedClient(p)
	p.resolver, p.self = resolver, c.WeakRef()
	return c, p
}

// begin sets the destination of p, in a turn. It takes ownership of d.
func (p *promised) begin(d graph.Destination) {
	p.to.Lead(d)
	if r := unresolved(graph.End(d)); r != nil {
		attach(r, p.self)
	}
	p.await()
}

// Moved implements graph.Watcher.
func (p *promised) Moved(*graph.Reference) { p.await() }

// await resolves p if its final destination is known, or else waits for that, in a turn. It picks
// up a capability of a third vat at once, because code that has waited for a promise is going to
// call it.
func (p *promised) await() {
	to := p.to.DestinationFor(p.v.Engine)
	defer to.Release()
	graph.PickUpEagerly(to)
	end := graph.End(to)
	if p.awaited = unresolved(end); p.awaited != nil {
		p.awaited.Watch(p)
		return
	}
	c, ok := clientOf(end)
	if !ok {
		c = p.v.newClient(end.Hold())
		attach(end, p.self) // c is released as soon as p is resolved to it
	}
	p.v.After(turns.Func(func() { p.resolve(c) }))
}

// unresolved returns d if it is a reference that waits to be resolved, or nil. A contact does not
// wait: it is picked up with the first call.
func unresolved(d graph.Destination) *graph.Reference {
	if r, ok := d.(*graph.Reference); ok && r.State() != graph.AtContact {
		return r
	}
	return nil
}

// resolve resolves p to c in go-capnp, after the turn. It takes ownership of c.
func (p *promised) resolve(c capnp.Client) {
	if s := p.stream.Load(); s != nil {
		goOn(c, s)
	}
	p.resolver.Fulfill(c)
	c.Release()
}

func (p *promised) Brand() capnp.Brand { return capnp.Brand{Value: p} }

// Shutdown implements capnp.ClientHook. go-capnp holds locks here.
func (p *promised) Shutdown() {
	p.v.Loop.Post(turns.Func(func() {
		if p.awaited != nil {
			p.awaited.Unwatch(p)
		}
	}))
	p.to.Release()
}
