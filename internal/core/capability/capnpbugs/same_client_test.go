package capnpbugs

import "testing"

// TestRedirectClient lets one client lead to the hook of another.
func TestRedirectClient(t *testing.T) {
	needsFields(t)
	own, throughVat := newClient(nil), newClient(nil)
	defer own.Release()
	defer throughVat.Release()
	s := throughVat.Snapshot()
	defer s.Release()
	before := RedirectClient(own, s)
	defer before.Release()
	if !own.IsSame(throughVat) {
		t.Error("IsSame() = false after RedirectClient")
	}
}
