package engine

import (
	"sync/atomic"

	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A Promise is a capability that local code will resolve, once. Calls on its reference wait until then.
type Promise struct {
	e          *Engine
	isResolved atomic.Bool
	ended      func() // see BeginPromise

	ref *graph.Reference // belongs to the loop; nil once it was resolved, or is unused
}

// promises are those of a vat. They belong to its loop.
type promises struct {
	open     map[*Promise]bool // still needed, and not resolved
	isClosed bool
}

// NewPromise returns a reference and the promise that it stands for. It waits for a turn. The caller must release the reference.
func (e *Engine) NewPromise() (r *Ref, _ *Promise) {
	p := &Promise{e: e, ended: func() {}}
	e.Loop.Run(func() { r = NewOwnedRef(e, p.begin()) })
	return r, p
}

// BeginPromise is like NewPromise, in a turn. The caller must release the destination. ended is called in a turn, when the promise is
// resolved, or nothing needs it any more.
func (e *Engine) BeginPromise(ended func()) (*Promise, graph.Destination) {
	p := &Promise{e: e, ended: ended}
	return p, p.begin()
}

// begin makes the reference for p, in a turn. The caller must release it.
func (p *Promise) begin() graph.Destination {
	if p.e.promises.isClosed {
		p.ended()
		return &graph.Broken{Err: rpc.ErrClosed}
	}
	p.ref = p.e.Core.NewPromise(p)
	p.e.promises.open[p] = true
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
	delete(p.e.promises.open, p)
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

// Fulfill resolves p to the result of to, which runs in a turn. It takes ownership of that result.
func (p *Promise) Fulfill(to func() graph.Destination) {
	p.markResolved()
	p.e.Loop.Do(&turns.Attempt{Try: func() { p.Resolve(to()) }, GiveUp: p.fail})
}

// Reject breaks p: calls on it fail with err.
func (p *Promise) Reject(err error) {
	p.markResolved()
	p.e.Loop.Do(turns.Func(func() { p.fail(err) }))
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
func (e *Engine) endPromises() {
	e.promises.isClosed = true
	for p := range e.promises.open {
		p.Resolve(&graph.Broken{Err: rpc.ErrClosed})
	}
}

// Promises returns how many promises local code still has to resolve, in a turn.
func (e *Engine) Promises() int { return len(e.promises.open) }
