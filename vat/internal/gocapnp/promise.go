package gocapnp

import (
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A Promise is a capability that local code will resolve, once. Calls on its client wait until then.
type Promise struct {
	v          *Adapter
	isResolved atomic.Bool
	ended      func() // see BeginPromise

	ref *graph.Reference // belongs to the loop; nil once it was resolved, or is unused
}

// NewPromise returns a client and the promise that it stands for. The caller must release the client.
func (v *Adapter) NewPromise() (capnp.Client, *Promise) {
	p := &Promise{v: v, ended: func() {}}
	c, h := v.newPromised()
	v.Loop.Do(turns.Func(func() { h.begin(p.begin()) }))
	return c, p
}

// BeginPromise is like NewPromise, in a turn. The caller must release the destination. ended is called in a turn, when the promise is
// resolved, or nothing needs it any more.
func (v *Adapter) BeginPromise(ended func()) (*Promise, graph.Destination) {
	p := &Promise{v: v, ended: ended}
	return p, p.begin()
}

// begin makes the reference for p, in a turn. The caller must release it.
func (p *Promise) begin() graph.Destination {
	if p.v.isClosed {
		p.ended()
		return &graph.Broken{Err: rpc.ErrClosed}
	}
	p.ref = p.v.Core.NewPromise(p)
	p.v.promises[p] = true
	return p.ref.Hold()
}

// Unused implements graph.Owner.
func (p *Promise) Unused() {
	if p.ref != nil && !p.ref.IsShared() {
		p.end()
	}
}

// end gives the reference up, in a turn.
func (p *Promise) end() {
	ref := p.ref
	p.ref = nil
	delete(p.v.promises, p)
	ref.Disown()
	p.ended()
}

// Waiting returns how many calls wait for p, in a turn.
func (p *Promise) Waiting() int {
	if p.ref == nil {
		return 0
	}
	return p.ref.Waiting()
}

// Fulfill resolves p to c. It takes ownership of c.
func (p *Promise) Fulfill(c capnp.Client) {
	p.checkFirst()
	p.v.Loop.Do(&turns.Attempt{Try: func() {
		p.Resolve(p.v.Take(c))
	}, GiveUp: p.fail})
}

// Reject breaks p: calls on it fail with err.
func (p *Promise) Reject(err error) {
	p.checkFirst()
	p.v.Loop.Do(turns.Func(func() { p.fail(err) }))
}

// fail breaks p, in a turn.
func (p *Promise) fail(err error) { p.Resolve(&graph.Broken{Err: engine.ExceptionOf(err)}) }

func (p *Promise) checkFirst() {
	if p.isResolved.Swap(true) {
		panic("vat: a promise was resolved twice")
	}
}

// Resolve resolves p to d, in a turn. It takes ownership of d.
func (p *Promise) Resolve(d graph.Destination) {
	if p.ref == nil {
		d.Release()
		return
	}
	p.ref.Become(d)
	if p.ref != nil {
		p.end()
	}
}

// endPromises breaks all promises, because the vat is closing.
func (v *Adapter) endPromises() {
	v.isClosed = true
	for p := range v.promises {
		p.Resolve(&graph.Broken{Err: rpc.ErrClosed})
	}
}

// Promises returns how many promises local code still has to resolve, in a turn.
func (v *Adapter) Promises() int { return len(v.promises) }
