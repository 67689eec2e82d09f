package capnpbugs

import (
	"context"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
)

// TestReleasedClient resolves a client that is used only through a promise that was resolved to it.
func TestReleasedClient(t *testing.T) {
	needsFields(t)
	c, fulfill := NewPromisedClient(&capnp.ClientSnapshot{})
	other, resolver := capnp.NewPromisedClient(&capnp.ClientSnapshot{})
	defer other.Release()
	resolver.Fulfill(c)
	c.Release()

	to := capnp.ErrorClient(capnp.Unimplemented("a test"))
	fulfill(to)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := other.Resolve(ctx); err != nil {
		t.Errorf("Resolve() = %v", err)
	}
	if !other.IsSame(to) {
		t.Errorf("the promise was resolved to %v, want %v", other, to)
	}
}
