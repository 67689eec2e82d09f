package capnpbugs

// A call that began on a field just before the field resolved looks for its target in the results, without a lock. If another goroutine
// releases the results meanwhile, the call fails or the process panics.
//
// Delete this file when Promise.ReleaseClients waits for such calls. Pull request 631 only lets Promise.Resolve wait for earlier ones.

import "capnproto.org/go/capnp/v3"

// holdResults keeps the results until the last reference to the present hook of a field is gone: each such call has one. Call it before the
// field resolves. Later calls go directly to the capability.
func (p *Promise) holdResults(field capnp.Client) {
	hook := field.Snapshot() // Keeps go-capnp from calling the release function while we replace it.
	defer hook.Release()
	if !hook.IsValid() {
		return
	}
	p.users.Add(1)
	release := snapshotRelease.get(&hook)
	snapshotRelease.set(&hook, func() {
		release()
		if p.users.Add(-1) == 0 {
			p.call.Go(p.end) // go-capnp may hold locks here.
		}
	})
}
