package dynamic

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/schemas"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/examples/stream/files"
	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/jsontree"
)

// load returns the schemas that generated code registers.
func load(t *testing.T, all ...func(*schemas.Registry)) *Schemas {
	t.Helper()
	registry := &schemas.Registry{}
	for _, register := range all {
		register(registry)
	}
	return &Schemas{Nodes: types.Nodes{Fetch: registry.Find}}
}

// example returns a message that uses most types, in unions, groups and lists: a schema. Its root
// is a CodeGeneratorRequest.
func example(t *testing.T, register func(*schemas.Registry), id uint64) (request []byte, root capnp.Struct) {
	t.Helper()
	registry := &schemas.Registry{}
	register(registry)
	request, err := registry.Find(id)
	if err != nil {
		t.Fatal(err)
	}
	msg, err := capnp.Unmarshal(request)
	if err != nil {
		t.Fatal(err)
	}
	msg.ResetReadLimit(1 << 30)
	p, err := msg.Root()
	if err != nil {
		t.Fatal(err)
	}
	return request, p.Struct()
}

// TestRoundTrip converts a message to JSON and back.
func TestRoundTrip(t *testing.T) {
	s := load(t, schema.RegisterSchema)
	_, from := example(t, schema.RegisterSchema, schema.Node_TypeID)
	request := types.Branded{ID: schema.CodeGeneratorRequest_TypeID}
	m := Method{Params: request, Results: request}
	text, err := s.Results(m, from)
	if err != nil {
		t.Fatal(err)
	}
	to, err := placeNew(s, m.Params.ID, string(text))
	if err != nil {
		t.Fatal(err)
	}
	if again, err := s.Results(m, to); err != nil || !bytes.Equal(again, text) {
		t.Errorf("the JSON of a message is other JSON after a round trip, %v:\n%.1000s\nwas\n%.1000s", err, again, text)
	}
}

// TestLikeCPP compares the JSON with the output of the C++ tool.
func TestLikeCPP(t *testing.T) {
	request, root := example(t, greeting.RegisterSchema, greeting.Greeter_TypeID) // without AnyPointer, which capnp rejects
	theirs := capnpConvert(t, string(request), "binary:json", "../../../compiler/std/capnp/schema.capnp", "CodeGeneratorRequest")
	ours, err := load(t, schema.RegisterSchema).Results(Method{Results: types.Branded{ID: schema.CodeGeneratorRequest_TypeID}}, root)
	if err != nil {
		t.Fatal(err)
	}
	var want, got any
	if err := json.Unmarshal(theirs, &want); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(ours, &got); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the JSON differs from that of capnp convert:\n%.2000s\nwant:\n%.2000s", ours, theirs)
	}
}

// TestErrors passes wrong parameters. The error names the parameter and says what is right.
func TestErrors(t *testing.T) {
	s := load(t, greeting.RegisterSchema, directoryapi.RegisterSchema)
	for _, tt := range []struct {
		name         string
		of           uint64
		method, json string
		says         string
	}{
		{"method", greeting.Greeter_TypeID, "great", "{}", `no method "great" (did you mean greet?): it has greet`},
		{"no JSON", greeting.Greeter_TypeID, "greet", "world", "not world"},
		{"field", greeting.Greeter_TypeID, "greet", `{"Name": "world"}`, `no field "Name" (did you mean name?): there is name`},
		{"type", greeting.Greeter_TypeID, "greet", `{"name": 7}`, "name: want a text, not 7"},
		{"enumerant", directoryapi.DirectoryMethods(nil, nil)[0].InterfaceID, "publish", `{"role": "solo"}`, `role: want one of sole, active, standby, not "solo"`},
		{"capability", directoryapi.DirectoryMethods(nil, nil)[0].InterfaceID, "publish", `{"cap": "x"}`, `cap: want a capability, as in {"cap": "name"}, not "x"`},
		{"flag", directoryapi.DirectoryMethods(nil, nil)[0].InterfaceID, "lookup", `{"live": 1}`, "live: want true or false, not 1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if err := place(s, tt.of, tt.method, tt.json); err == nil || !strings.Contains(err.Error(), tt.says) {
				t.Errorf("%s(%s) = %v, want an error with %q", tt.method, tt.json, err, tt.says)
			}
		})
	}
}

// place writes parameters from JSON into a message.
func place(s *Schemas, of uint64, method, text string) error {
	m, err := s.Method([]types.Branded{{ID: of}}, method)
	if err != nil {
		return err
	}
	_, err = placeNew(s, m.Params.ID, text)
	return err
}

// placeNew returns a new struct from JSON.
func placeNew(s *Schemas, id uint64, text string) (to capnp.Struct, err error) {
	return s.Params(Method{Params: types.Branded{ID: id}}, text, nil)
}

// TestStreamResult reads the results of a streaming method with only the schema of the method's
// file.
func TestStreamResult(t *testing.T) {
	s := load(t, files.RegisterSchema)
	m, err := s.Method([]types.Branded{{ID: files.Sink_TypeID}}, "write")
	if err != nil {
		t.Fatal(err)
	}
	if size, err := s.SizeOfResults(m); err != nil || size != (capnp.ObjectSize{}) {
		t.Errorf("SizeOfResults() = %v, %v, want 0", size, err)
	}
	if text, err := s.Results(m, capnp.Struct{}); err != nil || string(text) != "{}" {
		t.Errorf("Results() = %s, %v, want {}", text, err)
	}
	if _, _, err := s.Capability(m, nil); err == nil || !strings.Contains(err.Error(), "none of their fields") {
		t.Errorf("Capability() = %v, want an error that says that there are no fields", err)
	}
}

// TestUnknownMember prints a union whose member only a newer schema has. The JSON has a mark, and can't be passed back.
func TestUnknownMember(t *testing.T) {
	s := load(t, schema.RegisterSchema)
	_, seg := capnp.NewSingleSegmentMessage(nil)
	from, err := schema.NewRootValue(seg)
	if err != nil {
		t.Fatal(err)
	}
	capnp.Struct(from).SetUint16(0, 99)
	text, err := s.Results(Method{Results: types.Branded{ID: schema.Value_TypeID}}, capnp.Struct(from))
	if want := `{"$unknown": 99}`; err != nil || string(text) != want {
		t.Errorf("got %s, %v, want %s", text, err, want)
	}
	if _, err := placeNew(s, schema.Value_TypeID, string(text)); err == nil || !strings.Contains(err.Error(), "member 99 of a newer schema") {
		t.Errorf("passing it back: %v, want an error", err)
	}
}

// TestLongInput passes a long name and a long fraction. Both are dismissed without the algorithms that take quadratic time, which
// would allocate.
func TestLongInput(t *testing.T) {
	long, names := strings.Repeat("5", 10_000), []string{"greet", "greetEveryone"}
	if n := testing.AllocsPerRun(1, func() { Nearest(long, names) }); n > 0 {
		t.Errorf("Nearest() allocated %v times", n)
	}
	v, err := jsontree.Parse([]byte("1."+long), 1)
	if err != nil {
		t.Fatal(err)
	}
	r := Reader{Codec: NewCodec(nil, &CapnWeb)}
	if n := testing.AllocsPerRun(1, func() { r.digits(v) }); n > 1 {
		t.Errorf("digits() allocated %v times", n)
	}
}
