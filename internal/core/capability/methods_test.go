package capability

import (
	"testing"

	"capnproto.org/go/capnp/v3"
)

// The compiler accepts any argument of Only, so a program's own string and slice types must work like the plain ones.
func TestPickMethodsWithNamedTypes(t *testing.T) {
	type permission string
	type role []string
	all := []Method{
		{Method: capnp.Method{InterfaceID: 1, InterfaceName: "Room", MethodName: "read"}},
		{Method: capnp.Method{InterfaceID: 1, InterfaceName: "Room", MethodName: "write", MethodID: 1}},
	}
	for _, x := range []any{role{"read"}, permission("read"), []permission{"read"}} {
		if picked := PickMethods(all, []any{x}); len(picked) != 1 || picked[0].MethodName != "Room.read" {
			t.Errorf("%T: got %v, want Room.read", x, picked)
		}
	}
	for _, x := range []any{role(nil), []permission{}, []byte("read"), 1, nil} {
		if CheckMethods(PickMethods(all, []any{x})) == nil {
			t.Errorf("%#v is accepted", x)
		}
	}
}
