package dynamic

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/schematext"
)

// Type ids in testdata/generic.capnp.
const (
	usesID    = 0xb0a3f1c5d7e92846
	storeID   = 0xd94c60a2b8e7f135
	shopID    = 0xe8b5d3f09a1c7264
	libraryID = 0xf3a7c1e95b0d2846
)

// TestGeneric converts generic types, and compares the result with the C++ tool.
func TestGeneric(t *testing.T) {
	x := loadType(t, "testdata/generic.capnp", "Uses", usesID)
	for _, text := range []string{
		`{"tags": [{"key": "color", "value": "red"}, {"key": "size"}]}`,
		`{"option": {"some": {"id": 7}}}`,
		`{"lists": {"key": [1, 2], "value": [{"key": {"id": 7}, "value": [3]}]}}`,
		`{"shelf": {"inherits": {"of": "text", "in": {"id": 7}}, "binds": {"of": [1, 2], "in": "text"}}}`,
		`{"shelf": {"group": {"first": "a", "others": [{"some": "b"}, {"none": null}]}, "next": {"group": {"first": "c"}}}}`,
		`{"normal": {"some": {"key": "other"}}}`,
	} {
		x.wantAlike(t, text)
	}
}

// method returns a method of one of the interfaces in testdata/generic.capnp.
func (x toolType) method(t *testing.T, name string, of ...uint64) Method {
	t.Helper()
	m, err := x.Method(types.Unbranded(of), name)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// TestGenericMethods reads and prints the parameters of methods whose interface has type parameters.
func TestGenericMethods(t *testing.T) {
	x := loadType(t, "testdata/generic.capnp", "Uses", usesID)
	open := x.method(t, "open", shopID)
	result := func(path ...string) []types.Branded {
		_, of, err := x.Capability(open, path)
		if err != nil {
			t.Fatal(err)
		}
		return of
	}
	for _, tt := range []struct {
		name   string
		of     []types.Branded
		method string
		json   string
	}{
		{"inherited", types.Unbranded([]uint64{shopID}), "put", `{"value": {"key": "a", "value": {"id": 7}}}`},
		{"inherited from an interface that the object tells, too", types.Unbranded([]uint64{storeID, shopID}), "put", `{"value": {"key": "a", "value": {"id": 7}}}`},
		{"of an interface that the object does not tell", types.Unbranded([]uint64{storeID}), "Shop.put", `{"value": {"key": "a", "value": {"id": 7}}}`},
		{"inherited with two brands", types.Unbranded([]uint64{shopID, libraryID}), "put", `{"value": "text"}`},
		{"inherited with two brands, one of which is named", types.Unbranded([]uint64{shopID, libraryID}), "Library.put", `{"value": {"id": 7}}`},
		{"of a result", result("store"), "put", `{"value": {"id": 7}}`},
		{"of a result in a union", result("more", "some"), "put", `{"value": "text"}`},
		{"unbound", types.Unbranded([]uint64{storeID}), "put", `{"value": "text"}`},
		{"with a type parameter of its own", result("store"), "map", `{"in": "text", "entry": {"value": {"id": 7}}}`},
		{"with one in a struct", result("store"), "wrap", `{"some": "text"}`},
		{
			"whose type has no end", types.Unbranded([]uint64{storeID}), "deeper",
			`{"deeper": {"value": "a", "next": {"value": {"key": "b"}, "next": {"value": {"key": {"key": "c"}, "value": "d"}}}}}`,
		},
		{"with pointers of any type", result("store"), "any", `{"any": "text", "option": {"some": "more"}}`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m, err := x.Method(tt.of, tt.method)
			if err != nil {
				t.Fatal(err)
			}
			message, err := x.Params(m, tt.json, nil)
			if err != nil {
				t.Fatal(err)
			}
			want := `{"` + m.MethodName + `": ` + tt.json + `}`
			if got, err := x.Call(m, message); err != nil || string(got) != want {
				t.Errorf("Call() = %s, %v, want %s", got, err, want)
			}
		})
	}
}

// TestAnyPointer prints pointers whose type the schema does not specify, and rejects ambiguous JSON for them.
func TestAnyPointer(t *testing.T) {
	x := loadType(t, "testdata/generic.capnp", "Uses", usesID)
	m := x.method(t, "any", storeID)
	_, seg := capnp.NewSingleSegmentMessage(nil)
	message, err := capnp.NewRootStruct(seg, capnp.ObjectSize{PointerCount: 5})
	if err != nil {
		t.Fatal(err)
	}
	in, err := capnp.NewStruct(seg, capnp.ObjectSize{DataSize: 8})
	if err != nil {
		t.Fatal(err)
	}
	list, err := capnp.NewInt32List(seg, 1)
	if err != nil {
		t.Fatal(err)
	}
	object := capnp.NewInterface(seg, seg.Message().CapTable().Add(capnp.ErrorClient(os.ErrClosed)))
	for i, p := range []capnp.Ptr{object.ToPtr(), in.ToPtr(), list.ToPtr(), object.ToPtr()} {
		if err := message.SetPtr(uint16(i), p); err != nil {
			t.Fatal(err)
		}
	}
	const want = `{"any": {"any": {"cap": "Capability"}, "struct": {"any": "struct"}, "list": {"any": "list"}, "cap": {"cap": "Capability"}}}`
	if got, err := x.Call(m, message); err != nil || string(got) != want {
		t.Errorf("Call() = %s, %v, want %s", got, err, want)
	}
	for json, says := range map[string]string{
		`{"any": {"id": 7}}`: `any: want a text, or a capability`,
		`{"any": 7}`:         `any: want a text, or a capability`,
		`{"struct": {}}`:     `struct: a struct or list of any type cannot be given as JSON`,
		`{"list": [1]}`:      `list: a struct or list of any type cannot be given as JSON`,
	} {
		if _, err := placeNew(x.Schemas, m.Params.ID, json); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("Message() of %s = %v, want an error with %q", json, err, says)
		}
	}
}

// TestDescribeGeneric describes generic types, compiles the description, and describes the result again.
func TestDescribeGeneric(t *testing.T) {
	x := loadType(t, "testdata/generic.capnp", "Uses", usesID)
	all := []types.Branded{{ID: storeID}, {ID: shopID}, {ID: usesID}}
	text, err := schematext.File(&x.Nodes, all)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"(Value) {",
		"  get @0 (key :Text) -> (value :Value, entry :Entry(Value));",
		"  put @1 Entry(Value) -> ();",
		"  map @2 [In, Value2] (in :In, entry :Entry(Value)) -> (out :Option(Value2));",
		"  wrap @3 [T] Option(T) -> Pair(T, Text);",
		"  any @4 (any :AnyPointer, struct :AnyStruct, list :AnyList, cap :Capability, option :Option) -> ();",
		" extends(Store(Pair(Text, Item))) {",
		"  open @0 (name :Text) -> (store :Store(Item), more :Option(Store(Text)), any :AnyPointer, cap :Capability);",
		"  lists @2 :Pair(List(UInt8), List(Pair(Item, Data)));",
		`  normal @4 :Option(Pair(Text, Item)) = (some = (key = "normal", value = (id = 7)));`,
		"  inherits @0 :Box(T, Item);",
		"  binds @1 :Box(Data, T);",
		"    others @3 :List(Option(T));",
	} {
		if !strings.Contains(text, want+"\n") {
			t.Errorf("Describe has no line that ends in %q:\n%s", want, text)
		}
	}
	x.wantSameDescribed(t, text, all)
}

// wantSameDescribed compiles a description of types, and expects the same description of the result.
func (x toolType) wantSameDescribed(t *testing.T, text string, all []types.Branded) toolType {
	t.Helper()
	file := filepath.Join(t.TempDir(), "x.capnp")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	again := loadType(t, file, x.name, x.id)
	if got, err := schematext.File(&again.Nodes, all); err != nil || got != text {
		t.Errorf("Describe of its own description = %v\n%s\nwant\n%s", err, got, text)
	}
	return again
}
