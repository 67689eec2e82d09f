package capnpbugs

import (
	"slices"
	"testing"

	"capnproto.org/go/capnp/v3"
)

// A counted is a hook that only records its end.
type counted struct {
	capnp.ClientHook
	field uint16
	ended *[]uint16
}

func (x counted) Shutdown() { *x.ended = append(*x.ended, x.field) }

// TestRedirectFields releases an answer before its results are there. Of three fields that were taken, one is kept, one is not, and one is
// kept only by another promise, which was resolved to it.
func TestRedirectFields(t *testing.T) {
	needsFields(t)
	c := newCaller()
	take := func(field uint16) capnp.Client { return c.promise.Answer().Field(field, nil).Client() }
	kept := take(1).AddRef()
	take(2)
	hook := capnp.ErrorClient(capnp.Unimplemented("a test")).Snapshot()
	other, resolver := capnp.NewPromisedClient(&hook)
	resolver.Fulfill(take(3))

	call := kept.Snapshot() // go-capnp holds one during a call
	var ended []uint16
	c.RedirectFields(func(path []capnp.PipelineOp) capnp.Client {
		return capnp.NewClient(counted{field: path[0].Field, ended: &ended})
	}, nil)
	if call.Release(); c.heldFields() != 1 { // The other promise has not followed its field yet.
		t.Errorf("calls may be on their way through %d fields, want 1", c.heldFields())
	}
	if !slices.Equal(ended, []uint16{2}) {
		t.Errorf("fields %v are not in use, want field 2", ended)
	}
	c.promise.Reject(capnp.Unimplemented("a test"))
	c.promise.ReleaseClients()
	for name, client := range map[string]capnp.Client{"kept client": kept, "other promise": other} {
		if err := client.Resolve(t.Context()); err != nil {
			t.Errorf("Resolve() of the %s = %v", name, err)
		}
		client.Release()
	}
	if len(ended) != 3 {
		t.Errorf("only fields %v are not in use after the end", ended)
	}
}
