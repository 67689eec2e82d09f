package capnpbugs

import (
	"slices"
	"testing"

	"capnproto.org/go/capnp/v3"
)

// TestIsStreamCall calls one method in both ways: directly, through a field, and from the hook of a streaming call.
func TestIsStreamCall(t *testing.T) {
	var got []bool
	c := newClient(func() { got = append(got, isStreamCall()) })
	p := plainPromise()
	begun := p.Answer().Field(0, nil).Client().Snapshot()
	p.Fulfill(resultsWith(t, c))
	for _, tt := range []struct {
		name string
		to   capnp.Client
		want []bool
	}{
		{"direct", c, []bool{false, true}},
		{"field", capnp.NewClient(&begun), []bool{false, true}},
		{"another call", newClient(func() { c.SendCall(t.Context(), capnp.Send{}) }), []bool{false, false}},
	} {
		got = nil
		to := tt.to.AddRef() // A failed streaming call breaks its client.
		to.SendCall(t.Context(), capnp.Send{})
		if err := to.SendStreamCall(t.Context(), capnp.Send{}); err != nil || !slices.Equal(got, tt.want) {
			t.Errorf("%s: isStreamCall() = %v for SendCall and SendStreamCall, want %v. Error: %v", tt.name, got, tt.want, err)
		}
	}
}
