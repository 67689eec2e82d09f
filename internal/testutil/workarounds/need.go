package workarounds

import (
	"testing"

	"github.com/vatwork/vatwork/internal/capnpbugs"
)

// Need skips t if package capnpbugs does not know this version of go-capnp, or may not use it.
func Need(t testing.TB) {
	t.Helper()
	if !capnpbugs.AreWorkedAround() {
		t.Skip("package capnpbugs is off")
	}
}
