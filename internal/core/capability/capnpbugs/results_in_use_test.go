package capnpbugs

import (
	"testing"

	"capnproto.org/go/capnp/v3"
)

func TestHoldResults(t *testing.T) {
	needsFields(t)
	c := newCaller()
	field := c.promise.Answer().Field(1, nil).Client()
	call := field.Snapshot() // go-capnp holds one during a call
	c.promise.Answer().Field(2, nil).Client()
	c.promise.Fulfill(capnp.Ptr{})
	if c.heldFields() != 1 {
		t.Errorf("calls may be on their way through %d fields, want 1", c.heldFields())
	}
	call.Release()
	if c.heldFields() != 0 {
		t.Errorf("calls may be on their way through %d fields after the last one", c.heldFields())
	}
	c.promise.ReleaseClients()
}
