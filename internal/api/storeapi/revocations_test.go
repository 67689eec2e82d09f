package storeapi

import (
	"slices"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/core/builtin"
)

// TestRevocationsAreInTable compares these schemas with the table of package builtin, which can't import them.
func TestRevocationsAreInTable(t *testing.T) {
	steps := []string{"names.capnp:Peer.get", "keys.capnp:Host.enter"}
	for _, m := range slices.Concat(directoryapi.PeerMethods(nil, nil),
		OriginMethods(nil, nil), GrantOriginMethods(nil, nil), GrantsMethods(nil, nil), LinksMethods(nil, nil),
		HostMethods(nil, nil), SlotMethods(nil, nil), StoreMethods(nil, nil), AdminMethods(nil, nil)) {
		got := builtin.Method{Interface: m.InterfaceID, Ordinal: m.MethodID}.Is(builtin.Urgent)
		if want := strings.HasPrefix(m.MethodName, "revoke") || slices.Contains(steps, m.InterfaceName+"."+m.MethodName); got != want {
			t.Errorf("%s.%s is Urgent: %v, want %v", m.InterfaceName, m.MethodName, got, want)
		}
	}
}
