package capnpbugs

// A promise holds the clients of all its fields until the results arrive. So if the program releases the answer earlier, nobody can tell
// whether it has kept a field. The call would be canceled, and the field broken.
//
// This is go-capnp's issue 199. Delete this file when a Promise tells which of its clients are in use.

import "capnproto.org/go/capnp/v3"

// RedirectFields resolves the fields of p, which has no results yet, to the clients that clientAt returns. Only the fields that the program
// has kept hold those clients afterwards. If p is locked, RedirectFields returns false, and calls retry as soon as p is unlocked.
func (p *Promise) RedirectFields(clientAt func([]capnp.PipelineOp) capnp.Client, retry func()) (ok bool) {
	if !isOn {
		return true
	}
	if !p.withLockIfFree(func() { p.adoptFields() }) {
		p.call.Go(func() {
			p.unlockAbandoned()
			retry()
		})
		return false
	}
	for _, f := range p.removeFields() {
		to := clientAt(f.path)
		p.holdResults(f.client)
		f.resolver.Fulfill(to)
		to.Release()
		f.client.Release()
	}
	return true
}
