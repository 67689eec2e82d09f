package capnpbugs

import (
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"
)

// A Call is a call whose results a Promise stands for.
type Call interface {
	capnp.PipelineCaller
	Go(f func()) // runs f on another goroutine
	WarnLate()   // reports that go-capnp has delayed the results: see locked_promise.go
	End()        // releases the results, which nobody needs any more
}

// A Promise is a capnp.Promise with the workarounds. It works with any version of go-capnp.
type Promise struct {
	promise *capnp.Promise
	call    Call

	// users counts those who need the results: the caller until Release, Resolve until the caller has them, and calls that go-capnp still sends
	// to a capability in them. The last one ends the call.
	users atomic.Int32

	unlocking sync.Mutex // held by unlockAbandoned
	other     otherVersion
}

// Init must be called first. Resolve and Release must follow once each, in any order.
func (p *Promise) Init(m capnp.Method, call Call) {
	p.promise, p.call = capnp.NewPromise(m, call, (*resolver)(p)), call
	p.users.Store(2)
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
	p.promise.ReleaseClients()
	p.other.release()
	p.call.End()
}

// A resolver is told by go-capnp that a promise takes no more calls. The fields that were taken from it are resolved next.
type resolver Promise

func (r *resolver) Reject(error) { r.other.resolves() }

func (r *resolver) Fulfill(capnp.Ptr) {
	r.other.resolves()
	(*Promise)(r).holdFields()
}
