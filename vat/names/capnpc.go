package names

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/vat/kernel"
)

// Directory is the service registry that a node offers to one vat. It is the node's bootstrap capability:
//
//	directory := names.Directory(v.Bootstrap(ctx, node))
//	defer directory.Release()
//
// Pass it to [Publish], [Withdraw], [Lookup], [Describe], [List] and [Watch].
type Directory capnp.Client

// AddRef returns another handle for the directory. The caller must release it.
func (d Directory) AddRef() Directory { return Directory(capnp.Client(d).AddRef()) }

// Release releases d.
func (d Directory) Release() { capnp.Client(d).Release() }

// IsValid reports whether d is neither null nor released.
func (d Directory) IsValid() bool { return capnp.Client(d).IsValid() }

// Resolve waits until the node has answered, or the attempt to reach it has failed.
func (d Directory) Resolve(ctx context.Context) error { return capnp.Client(d).Resolve(ctx) }

// borrow returns d for calls, until release is called.
func (d Directory) borrow() (_ directoryapi.Directory, release func()) {
	x, release := kernel.Borrow(d)
	return directoryapi.Directory{Ref: x}, release
}

// localLater returns a promise for Local. Only go-capnp can make one without a vat.
func (r *Registry) localLater() Directory {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		return Directory(capnp.ErrorClient(errClosing))
	}
	promise, resolver := capnp.NewLocalPromise[Directory]()
	r.spawnLocked(func() {
		select {
		case <-r.ready:
			resolver.Fulfill(r.Local())
		case <-r.ctx.Done():
			resolver.Reject(errClosing)
		}
	})
	return promise
}
