package capnpbugs

// If a program releases an answer before its results arrive, nobody can tell whether it keeps a client for a field of them: the promise holds
// the clients of all fields. So the call would be canceled, and the client broken.
//
// This is go-capnp's issue 199. Delete this file when a Promise tells which of its clients are in use.

import (
	"reflect"

	"capnproto.org/go/capnp/v3"
)

// RedirectFields makes the fields that were taken from p lead to other clients, although p has no results yet. client returns them. A client
// that the program does not keep is released. If p is locked, RedirectFields returns false, and calls retry as soon as p is unlocked.
func (p *Promise) RedirectFields(client func([]capnp.PipelineOp) capnp.Client, retry func()) (ok bool) {
	if !isOn {
		return true
	}
	mu := promiseLock.of(p.promise)
	if !mu.TryLock() {
		p.call.Go(func() {
			p.unlockAbandoned()
			retry()
		})
		return false
	}
	fields := takenFields(p.promise)
	all := reflect.ValueOf(fields.Interface())
	fields.SetZero()
	mu.Unlock()
	for name, taken := range all.Seq2() {
		path := make([]capnp.PipelineOp, name.Len()/2)
		for i := range path {
			path[i].Field = uint16(name.String()[2*i]) | uint16(name.String()[2*i+1])<<8
		}
		p.redirect(taken, client(path))
	}
	return true
}

// redirect resolves one of the takenFields, which go-capnp no longer knows. It takes ownership of to.
func (p *Promise) redirect(taken reflect.Value, to capnp.Client) {
	old := clientOf(taken)
	p.holdDuringCalls(old) // holdFields won't find it.
	private(taken.Interface(), "promise").Interface().(capnp.Resolver[capnp.Client]).Fulfill(to)
	to.Release()
	old.Release()
}
