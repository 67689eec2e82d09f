package gocapnp

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// Find returns the destination of c in the core. The caller must release it, in a turn. Find waits for a turn.
func (v *Adapter) Find(c capnp.Client) (d graph.Destination) {
	v.Loop.Run(func() { d = v.Target(c) })
	return d
}

// Offer returns the destination of c in the core, in a turn, or nil if c is null. It takes ownership of c. The caller must release the
// destination.
func (v *Adapter) Offer(c capnp.Client) graph.Destination {
	if !c.IsValid() {
		return nil
	}
	return v.Take(c)
}

// Take is like Target, but takes ownership of c.
func (v *Adapter) Take(c capnp.Client) graph.Destination {
	v.After(turns.Func(c.Release))
	return v.Target(c)
}

// Targets implements engine.Clients.
func (v *Adapter) Targets(msg *capnp.Message) []graph.Destination {
	table := msg.CapTable()
	if table.Len() == 0 {
		return nil
	}
	all := make([]graph.Destination, table.Len())
	for i := range all {
		all[i] = v.Target(table.At(i))
	}
	return all
}

// Target returns the destination of c in the core, in a turn. The caller must release it. c must not be released before Target returns.
func (v *Adapter) Target(c capnp.Client) graph.Destination {
	s := c.Snapshot()
	defer s.Release()
	if !s.IsValid() {
		return session.Null
	}
	hook := hookOf(s)
	switch {
	case hook == nil:
	case hook.v == v:
		return hook.to.DestinationFor(v.Engine)
	case hook.server.IsValid():
		return v.objectOf(hook.server, c, false)
	}
	if b, isOfCall := s.Brand().Value.(capnp.PipelineClient); isOfCall {
		if c := v.callOf(b.Answer()); c != nil {
			return c.At(pathOf(b.Transform()))
		}
	}
	if v.isForeign(s) {
		return v.follow(c.AddRef(), s.AddRef())
	}
	return v.objectOf(s, c, hook != nil)
}

// isForeign reports whether s is a promise that go-capnp keeps without v.
func (v *Adapter) isForeign(s capnp.ClientSnapshot) bool {
	if !s.IsPromise() || s.IsResolved() || hookOf(s) != nil {
		return false
	}
	b, isOfCall := s.Brand().Value.(capnp.PipelineClient)
	return !isOfCall || v.callOf(b.Answer()) == nil
}

// follow returns a promise of v for a promise that go-capnp keeps without a vat. It takes ownership of the client and of its present
// hook.
func (v *Adapter) follow(c capnp.Client, s capnp.ClientSnapshot) graph.Destination {
	ctx, cancel := context.WithCancel(v.Closed())
	p, d := v.BeginPromise(cancel)
	v.Runners.Go(func() {
		err := s.Resolve1(ctx) // to another promise perhaps, which v may know
		s.Release()
		if err != nil {
			p.Reject(err)
			c.Release()
			return
		}
		p.Fulfill(c)
	})
	return d
}

// EngineOf returns the engine of the vat that c belongs to, or nil if go-capnp alone has made c.
func EngineOf(c capnp.Client) *engine.Engine {
	s := c.Snapshot()
	defer s.Release()
	if hook := hookOf(s); hook != nil {
		return hook.v.Engine
	}
	return nil
}

// callOf returns the call whose answer is a, or nil if it was not made through v.
func (v *Adapter) callOf(a *capnp.Answer) *call {
	md := a.Metadata()
	md.Lock()
	defer md.Unlock()
	x, _ := md.Get(callKey{})
	if c, ok := x.(*call); ok && c.v == v {
		return c
	}
	return nil
}
