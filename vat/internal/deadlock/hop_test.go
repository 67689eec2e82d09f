package deadlock

import (
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// TestResultsOfOldVat reads results with the layout of 72be20ea, which has no waits.
func TestResultsOfOldVat(t *testing.T) {
	content, root, err := wire.NewContent(capnp.ObjectSize{DataSize: 8, PointerCount: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer content.Release()
	root.SetBit(0, true)
	root.SetUint32(4, 7)
	found := readCycle(vatnet.Deadlocks_follow_Results(root))
	if found == nil || found.victim != 7 || !found.isLegacy || len(found.edges) > 0 {
		t.Errorf("readCycle() = %+v, want a legacy cycle with the victim 7", found)
	}
}
