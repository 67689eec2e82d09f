package capnpbugs

import (
	"testing"

	"capnproto.org/go/capnp/v3"
)

// TestRedirectClient lets one client lead to the hook of another.
func TestRedirectClient(t *testing.T) {
	needsFields(t)
	own, throughVat := newClient(nil), newClient(nil)
	defer own.Release()
	defer throughVat.Release()
	s := throughVat.Snapshot()
	defer s.Release()
	var before capnp.ClientSnapshot
	RedirectClient(own, s, &before)
	defer before.Release()
	if !own.IsSame(throughVat) {
		t.Error("IsSame() = false after RedirectClient")
	}
}
