package gocapnp

import (
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A Promise is a capability that local code will resolve, once. Calls on its client wait until then.
type Promise struct {
	adapter    *Adapter
	isResolved atomic.Bool
	ended      func() // see BeginPromise

	ref *graph.Reference // belongs to the loop; nil once it was resolved, or is unused
}

// NewPromise returns a client and the promise that it stands for. The caller must release the client.
func (a *Adapter) NewPromise() (capnp.Client, *Promise) {
	p := &Promise{adapter: a, ended: func() {}}
	c, h := a.newPromiseHook()
	a.Loop.Do(turns.Func(func() { h.follow(p.begin()) }))
	return c, p
}

// BeginPromise is like NewPromise, in a turn. The caller must release the destination. ended is called in a turn, when the promise is
// resolved, or nothing needs it any more.
func (a *Adapter) BeginPromise(ended func()) (*Promise, graph.Destination) {
	p := &Promise{adapter: a, ended: ended}
	return p, p.begin()
}

// begin makes the reference for p, in a turn. The caller must release it.
func (p *Promise) begin() graph.Destination {
	if p.adapter.isClosed {
		p.ended()
		return &graph.Broken{Err: rpc.ErrClosed}
	}
	p.ref = p.adapter.Core.NewPromise(p)
	p.adapter.promises[p] = true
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
	delete(p.adapter.promises, p)
	ref.Disown()
	p.ended()
}

// Reference returns the reference at which calls wait for p, in a turn. It returns nil if there is none, or p is nil.
func (p *Promise) Reference() *graph.Reference {
	if p == nil {
		return nil
	}
	return p.ref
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
	p.markResolved()
	p.adapter.Loop.Do(&turns.Attempt{Try: func() { p.Resolve(p.adapter.Take(c)) }, GiveUp: p.fail})
}

// Reject breaks p: calls on it fail with err.
func (p *Promise) Reject(err error) {
	p.markResolved()
	p.adapter.Loop.Do(turns.Func(func() { p.fail(err) }))
}

// fail breaks p, in a turn.
func (p *Promise) fail(err error) { p.Resolve(&graph.Broken{Err: fault.ExceptionOf(err)}) }

func (p *Promise) markResolved() {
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
func (a *Adapter) endPromises() {
	a.isClosed = true
	for p := range a.promises {
		p.Resolve(&graph.Broken{Err: rpc.ErrClosed})
	}
}

// Promises returns how many promises local code still has to resolve, in a turn.
func (a *Adapter) Promises() int { return len(a.promises) }
