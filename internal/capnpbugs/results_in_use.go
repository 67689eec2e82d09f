package capnpbugs

// Answer.PipelineSend reads results without a lock. If another goroutine releases them meanwhile, the process can panic.
//
// Delete this file when Promise.ReleaseClients waits for such calls. Pull request 631 only lets Promise.Resolve wait for earlier ones.

import (
	"reflect"

	"capnproto.org/go/capnp/v3"
)

// holdFields keeps the results while calls on the fields that were taken from p may still read them. It is called before go-capnp resolves the
// fields. Later calls go directly to their capabilities.
func (p *Promise) holdFields() {
	if !isOn {
		return
	}
	all := takenFields(p.promise)
	if all.Len() == 0 { // Seq2 allocates memory.
		return
	}
	for _, taken := range all.Seq2() {
		p.holdDuringCalls(clientOf(taken))
	}
}

// holdDuringCalls keeps the results until the last reference to the hook of c is gone. Each call has one while it looks for its target.
func (p *Promise) holdDuringCalls(c capnp.Client) {
	s := c.Snapshot() // Otherwise go-capnp could use the field "release" meanwhile.
	defer s.Release()
	if !s.IsValid() {
		return
	}
	p.users.Add(1)
	field := private(&s, "hook", "cell", "release")
	shutdown := field.Interface().(func())
	field.Set(reflect.ValueOf(func() {
		shutdown()
		if p.users.Add(-1) == 0 {
			p.call.Go(p.end) // go-capnp may hold locks here.
		}
	}))
}
