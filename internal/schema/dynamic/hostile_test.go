package dynamic

import (
	"errors"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"
	jsonapi "capnproto.org/go/capnp/v3/std/capnp/compat/json"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/jsontree"
	"github.com/vatwork/vatwork/internal/schema/schematext"
)

// request returns a CodeGeneratorRequest with one node.
func request(t *testing.T, fill func(schema.Node)) []byte {
	t.Helper()
	msg, seg := capnp.NewSingleSegmentMessage(nil)
	root, err := schema.NewRootCodeGeneratorRequest(seg)
	if err != nil {
		t.Fatal(err)
	}
	nodes, err := root.NewNodes(1)
	if err != nil {
		t.Fatal(err)
	}
	fill(nodes.At(0))
	b, err := msg.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestDamagedStruct uses invalid schemas from a peer. Each causes an error, not a panic.
func TestDamagedStruct(t *testing.T) {
	const id = 7
	for _, tt := range []struct {
		name           string
		fill           func(schema.Node_structNode, schema.Field)
		value          string // of the field
		results, place string // errors
	}{
		{"group in itself", func(_ schema.Node_structNode, f schema.Field) {
			f.SetGroup()
			f.Group().SetTypeId(id)
		}, "{}", "are in each other", ""},
		{"union beyond all structs", func(n schema.Node_structNode, f schema.Field) {
			n.SetDiscriminantOffset(1<<31 - 1)
			f.SetDiscriminantValue(0)
		}, "null", "damaged", "damaged"},
		{"union beyond the struct", func(n schema.Node_structNode, f schema.Field) {
			n.SetDiscriminantOffset(4)
			f.SetDiscriminantValue(0)
		}, "null", "", "damaged"},
		{"number beyond the struct", func(_ schema.Node_structNode, f schema.Field) { setType(t, f, 2, schema.Type.SetUint32) }, "1", "", "damaged"},
		{"annotation with a number for a text", func(_ schema.Node_structNode, f schema.Field) {
			setType(t, f, 0, schema.Type.SetUint32)
			notes, err := f.NewAnnotations(3)
			if err != nil {
				t.Fatal(err)
			}
			for i, id := range []uint64{jsonapi.Name, jsonapi.Flatten, jsonapi.Discriminator} {
				notes.At(i).SetId(id)
				v, err := notes.At(i).NewValue()
				if err != nil {
					t.Fatal(err)
				}
				v.SetUint32(7)
			}
		}, "1", "damaged", "damaged"},
		{"bit beyond the struct", func(_ schema.Node_structNode, f schema.Field) { setType(t, f, 1<<32-1, schema.Type.SetBool) }, "true", "", "damaged"},
		{"pointer beyond the struct", func(_ schema.Node_structNode, f schema.Field) { setType(t, f, 1<<16, schema.Type.SetText) }, `"text"`, "", "damaged"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := &Schemas{}
			_, err := s.Add(request(t, func(n schema.Node) {
				n.SetId(id)
				n.SetStructNode()
				n.StructNode().SetDataWordCount(1)
				n.StructNode().SetPointerCount(1)
				fields, err := n.StructNode().NewFields(1)
				if err != nil {
					t.Fatal(err)
				}
				if err := fields.At(0).SetName("x"); err != nil {
					t.Fatal(err)
				}
				tt.fill(n.StructNode(), fields.At(0))
			}))
			if err != nil {
				t.Fatal(err)
			}
			_, err = schematext.File(&s.Nodes, []types.Branded{{ID: id}})
			t.Logf("schematext.File() = %v", err) // It may describe types that cannot be used.
			_, seg := capnp.NewSingleSegmentMessage(nil)
			x, err := capnp.NewRootStruct(seg, capnp.ObjectSize{DataSize: 8, PointerCount: 1})
			if err != nil {
				t.Fatal(err)
			}
			_, err = s.Results(Method{Results: types.Branded{ID: id}}, x)
			wantError(t, "Results", err, tt.results)
			_, err = s.Params(Method{Params: types.Branded{ID: id}}, `{"x": `+tt.value+`}`, nil)
			wantError(t, "Params", err, tt.place)
		})
	}
}

// setType makes f a field of a type.
func setType(t *testing.T, f schema.Field, offset uint32, set func(schema.Type)) {
	t.Helper()
	f.SetSlot()
	f.Slot().SetOffset(offset)
	of, err := f.Slot().NewType()
	if err != nil {
		t.Fatal(err)
	}
	set(of)
}

// newWriter returns a writer for values of s.
func newWriter(s *Schemas) *Writer {
	return &Writer{Codec: s.begin(), Document: &jsontree.Document{}}
}

// wantError fails the test unless err contains a text, or is nil if the text is "".
func wantError(t *testing.T, call string, err error, says string) {
	t.Helper()
	if says == "" && err != nil || says != "" && (err == nil || !strings.Contains(err.Error(), says)) {
		t.Errorf("%s = %v, want an error with %q", call, err, says)
	}
}

// TestEndlessSuperclasses asks a peer for schemas. The peer invents another superclass for each interface.
func TestEndlessSuperclasses(t *testing.T) {
	s := &Schemas{Nodes: types.Nodes{Fetch: func(id uint64) ([]byte, error) {
		return request(t, func(n schema.Node) {
			n.SetId(id)
			n.SetInterface()
			above, err := n.Interface().NewSuperclasses(1)
			if err != nil {
				t.Fatal(err)
			}
			above.At(0).SetId(id + 1)
		}), nil
	}}}
	_, err := s.Method([]types.Branded{{ID: 1}}, "x")
	wantError(t, "Method", err, "more than 1000 interfaces")
	_, err = schematext.File(&s.Nodes, []types.Branded{{ID: 1}})
	wantError(t, "schematext.File", err, "more than 10000 types")
}

// TestLongResults prints a list whose elements have a long name in the schema.
func TestLongResults(t *testing.T) {
	s := &Schemas{}
	_, err := s.Add(request(t, func(n schema.Node) {
		n.SetId(7)
		n.SetEnum()
		all, err := n.Enum().NewEnumerants(1)
		if err == nil {
			err = all.At(0).SetName(strings.Repeat("x", 1<<20))
		}
		if err != nil {
			t.Fatal(err)
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	_, seg := capnp.NewSingleSegmentMessage(nil)
	l, err := capnp.NewUInt16List(seg, 100)
	if err != nil {
		t.Fatal(err)
	}
	w := newWriter(s)
	of := w.typeOf(types.Type{Kind: types.Enum, Bits: 16, Branded: types.Branded{ID: 7}})
	wantError(t, "list", w.list(of, capnp.List(l)), "more than 64 MiB")
}

// TestManyCalls reads as much of the schemas as one call may, and then makes another call.
func TestManyCalls(t *testing.T) {
	s := &Schemas{}
	of, err := s.Add(request(t, func(n schema.Node) {
		n.SetId(1)
		n.SetInterface()
		methods, err := n.Interface().NewMethods(1)
		if err == nil {
			err = methods.At(0).SetName("x")
		}
		if err != nil {
			t.Fatal(err)
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	useUp := func(id uint64) {
		n, err := s.Find(id)
		if err != nil {
			t.Fatal(err)
		}
		capnp.Struct(n).Message().ResetReadLimit(0)
	}
	useUp(1)
	m, err := s.Method(types.Unbranded(of), "x")
	if err != nil {
		t.Fatalf("Method = %v, want one, because each call may read the schemas anew", err)
	}
	_, err = s.Add(request(t, func(n schema.Node) { // of the parameters and results
		n.SetStructNode()
		fields, err := n.StructNode().NewFields(1)
		if err == nil {
			err = fields.At(0).SetName("x")
		}
		if err != nil {
			t.Fatal(err)
		}
		setType(t, fields.At(0), 0, schema.Type.SetBool)
	}))
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name string
		use  func() error
	}{
		{"Results", func() error { _, err := s.Results(m, capnp.Struct{}); return err }},
		{"Call", func() error { _, err := s.Call(m, capnp.Struct{}); return err }},
		{"Params", func() error { _, err := s.Params(m, "{}", nil); return err }},
	} {
		useUp(0)
		s.codec = nil
		if err := tt.use(); err != nil {
			t.Errorf("%s = %v, want no error, because a command can make any number of calls", tt.name, err)
		}
	}
}

// TestManyFlatStructs uses a schema of 40 structs. Each contains the next one twice, flattened, which makes
// 2^40 structs.
func TestManyFlatStructs(t *testing.T) {
	s := &Schemas{}
	for id := range uint64(40) {
		_, err := s.Add(request(t, func(n schema.Node) {
			n.SetId(id)
			n.SetStructNode()
			if id == 39 {
				return
			}
			fields, err := n.StructNode().NewFields(2)
			if err != nil {
				t.Fatal(err)
			}
			for i := range fields.Len() {
				f := fields.At(i)
				f.SetCodeOrder(uint16(i))
				f.SetGroup()
				f.Group().SetTypeId(id + 1)
				notes, err := f.NewAnnotations(1)
				if err != nil {
					t.Fatal(err)
				}
				notes.At(0).SetId(jsonapi.Flatten)
			}
		}))
		if err != nil {
			t.Fatal(err)
		}
	}
	w := newWriter(s)
	w.structs = maxStructs - 1000 // Reaching the limit from zero would take a while.
	of, err := w.Codec.Struct(types.Branded{})
	if err != nil {
		t.Fatal(err)
	}
	wantError(t, "Struct", w.Struct(of, capnp.Struct{}), "structs")
	_, err = s.Params(Method{}, "{}", nil)
	wantError(t, "Params", err, "damaged")
}

// TestRawJSON prints a raw value from a peer: valid JSON with characters that could control a terminal.
func TestRawJSON(t *testing.T) {
	_, seg := capnp.NewSingleSegmentMessage(nil)
	v, err := jsonapi.NewRootValue(seg)
	if err == nil {
		err = v.SetRaw("{\r\n\"a\": \"\u009b2J\u007f é\"}")
	}
	if err != nil {
		t.Fatal(err)
	}
	w := newWriter(&Schemas{})
	err = w.json(v)
	if want := `{  "a": "\u009b2J\u007f é"}`; err != nil || string(w.Text) != want {
		t.Errorf("json() wrote %q, %v, want %q", w.Text, err, want)
	}
}

// TestManyTypeParameters describes a type with so many type parameters that naming them would take hours.
func TestManyTypeParameters(t *testing.T) {
	s := &Schemas{}
	_, err := s.Add(request(t, func(n schema.Node) {
		n.SetId(7)
		n.SetStructNode()
		if _, err := n.NewParameters(1 << 16); err != nil {
			t.Fatal(err)
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	_, err = schematext.File(&s.Nodes, []types.Branded{{ID: 7}})
	wantError(t, "schematext.File", err, "damaged")
}

// TestEndlessDefault describes a field whose default is a struct with a group that contains itself.
func TestEndlessDefault(t *testing.T) {
	s := &Schemas{}
	_, err := s.Add(request(t, func(n schema.Node) {
		n.SetId(7)
		n.SetStructNode()
		fields := types.Must(n.StructNode().NewFields(2))
		setType(t, fields.At(0), 0, func(x schema.Type) {
			x.SetStructType()
			x.StructType().SetTypeId(7)
		})
		value := types.Must(capnp.NewStruct(n.Segment(), capnp.ObjectSize{DataSize: 8}))
		types.Fail(types.Must(fields.At(0).Slot().NewDefaultValue()).SetStructValue(value.ToPtr()))
		fields.At(1).SetCodeOrder(1)
		fields.At(1).SetGroup()
		fields.At(1).Group().SetTypeId(7)
	}))
	if err != nil {
		t.Fatal(err)
	}
	_, err = schematext.File(&s.Nodes, []types.Branded{{ID: 7}})
	wantError(t, "schematext.File", err, "too many structs in each other")
}

// TestUnknownBrand uses a kind of brand that a future version of the C++ tool could write. It binds nothing.
func TestUnknownBrand(t *testing.T) {
	s := &Schemas{}
	_, err := s.Add(request(t, func(n schema.Node) {
		n.SetId(7)
		n.SetStructNode()
		n.StructNode().SetPointerCount(1)
		parameters, err := n.NewParameters(1)
		if err != nil {
			t.Fatal(err)
		}
		fields, err := n.StructNode().NewFields(1)
		if err == nil {
			err = errors.Join(n.SetDisplayName("Box"), parameters.At(0).SetName("T"), fields.At(0).SetName("x"))
		}
		if err != nil {
			t.Fatal(err)
		}
		setType(t, fields.At(0), 0, func(x schema.Type) {
			x.SetStructType()
			x.StructType().SetTypeId(7)
			brand, err := x.StructType().NewBrand()
			if err != nil {
				t.Fatal(err)
			}
			scopes, err := brand.NewScopes(1)
			if err != nil {
				t.Fatal(err)
			}
			scopes.At(0).SetScopeId(7)
			capnp.Struct(scopes.At(0)).SetUint16(8, 99)
		})
	}))
	if err != nil {
		t.Fatal(err)
	}
	text, err := schematext.File(&s.Nodes, []types.Branded{{ID: 7}})
	if err != nil || !strings.Contains(text, "x @0 :Box;") {
		t.Errorf("schematext.File() = %s, %v, want a field without type parameters", text, err)
	}
	to, err := placeNew(s, 7, `{"x": {"x": {}}}`)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.Results(Method{Results: types.Branded{ID: 7}}, to); err != nil || string(got) != `{"x": {"x": {}}}` {
		t.Errorf("Results() = %s, %v", got, err)
	}
}

// TestManyTypeArguments writes a struct that is the last one within the limit. With many type arguments, it counts as several.
func TestManyTypeArguments(t *testing.T) {
	s := &Schemas{}
	if _, err := s.Add(request(t, schema.Node.SetStructNode)); err != nil {
		t.Fatal(err)
	}
	for arguments, says := range map[int]string{2: "", 100: "structs"} {
		w := newWriter(s)
		w.structs = maxStructs - 1
		of, err := w.Codec.Struct(types.Branded{Brand: make(types.Brand, arguments)})
		if err != nil {
			t.Fatal(err)
		}
		wantError(t, "Struct", w.Struct(of, capnp.Struct{}), says)
	}
}
