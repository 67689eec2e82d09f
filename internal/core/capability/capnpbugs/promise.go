package capnpbugs

import (
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"
)

// A Call is the call whose results a Promise stands for.
type Call interface {
	capnp.PipelineCaller
	Go(f func()) // runs f on another goroutine
	WarnLate()   // reports that go-capnp has delayed the results: see locked_promise.go
	End()        // releases the results, which nobody needs any more
}

// A Promise is a capnp.Promise that resolves and releases its fields itself, because go-capnp does that wrong. It works with any version of
// go-capnp.
type Promise struct {
	promise *capnp.Promise
	method  capnp.Method
	call    Call

	// users counts who needs the results: the caller until Release, Resolve until it has finished, and each field while calls on it may read
	// them. The last user ends the call.
	users atomic.Int32

	isResolving atomic.Bool // go-capnp has called the resolver

	// Locks are taken in this order: unlocking, go-capnp's lock of promise, mu.
	unlocking sync.Mutex // held by unlockAbandoned
	mu        sync.Mutex // guards fields
	fields    []field    // adopted from go-capnp

	other otherVersion
}

// A field is a client that the program has taken from results before they arrived.
type field struct {
	path     []capnp.PipelineOp
	client   capnp.Client // The program only borrows it.
	resolver capnp.Resolver[capnp.Client]
}

// NewPromise returns a promise for the results of call. Call Resolve and Release once each, in any order.
func NewPromise(m capnp.Method, call Call) *Promise {
	p := &Promise{method: m, call: call}
	p.promise = capnp.NewPromise(m, call, resolver{p})
	p.users.Store(2)
	return p
}

// Answer returns the answer for the caller.
func (p *Promise) Answer() *capnp.Answer { return p.promise.Answer() }

// Resolve gives the caller the results, or err. If that may block, it finishes on another goroutine.
func (p *Promise) Resolve(results capnp.Ptr, err error) {
	switch {
	case !isOn:
		p.resolveOther(results, err)
	case p.isLocked():
		p.call.Go(func() { p.resolveUnlocking(results, err) })
	default:
		p.resolveUnlocking(results, err)
	}
}

// Release says that the caller no longer needs the results.
func (p *Promise) Release() { p.removeUser() }

func (p *Promise) removeUser() {
	if p.users.Add(-1) == 0 {
		p.end()
	}
}

func (p *Promise) end() {
	for _, f := range p.removeFields() {
		f.client.Release()
	}
	p.promise.ReleaseClients()
	p.other.release()
	p.call.End()
}

// adoptFields moves the fields that go-capnp knows to p, and returns all of p's. It clears go-capnp's map, so the caller must hold
// go-capnp's lock. The resolver needn't: go-capnp adds no fields by then, and only afterwards resolves those that are left in the map.
func (p *Promise) adoptFields() []field {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := promiseFields.in(p.promise)
	if known.Len() == 0 { // After the resolver, go-capnp reads the empty map without a lock, so don't even clear it.
		return p.fields
	}
	for key, entry := range known.Seq2() {
		p.fields = append(p.fields, field{
			path:     parsePath(key.String()),
			client:   fieldClient.get(entry.Interface()),
			resolver: fieldResolver.get(entry.Interface()),
		})
	}
	known.Clear()
	return p.fields
}

// parsePath decodes go-capnp's key of a field: two little-endian bytes for each step.
func parsePath(key string) []capnp.PipelineOp {
	path := make([]capnp.PipelineOp, len(key)/2)
	for i := range path {
		path[i].Field = uint16(key[2*i]) | uint16(key[2*i+1])<<8
	}
	return path
}

// removeFields returns the adopted fields. The caller must release their clients.
func (p *Promise) removeFields() []field {
	p.mu.Lock()
	defer p.mu.Unlock()
	fields := p.fields
	p.fields = nil
	return fields
}

// A resolver is called by go-capnp when the promise takes no more calls and gives out no more fields, just before the caller sees the results.
type resolver struct{ *Promise }

func (r resolver) Fulfill(results capnp.Ptr) { r.resolveFields(results, nil) }
func (r resolver) Reject(err error)          { r.resolveFields(capnp.Ptr{}, err) }

func (p *Promise) resolveFields(results capnp.Ptr, err error) {
	p.isResolving.Store(true)
	if !isOn { // go-capnp still has the fields.
		close(p.other.resolving)
		return
	}
	for _, f := range p.adoptFields() {
		answer := capnp.ImmediateAnswer(p.method, results)
		if err != nil {
			answer = capnp.ErrorAnswer(p.method, err)
		}
		future := answer.Future()
		for _, step := range f.path {
			future = future.Field(step.Field, nil)
		}
		p.holdResults(f.client)
		f.resolver.Fulfill(future.Client())
	}
}
