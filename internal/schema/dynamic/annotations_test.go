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

// annotated is the type id of Annotated in testdata/annotated.capnp.
const annotated = 0xae4f0dd7df9f9ee5

// TestAnnotations converts messages with the annotations of json.capnp to JSON and back, and
// compares the results with the C++ tool.
func TestAnnotations(t *testing.T) {
	s := loadType(t, "testdata/annotated.capnp", "Annotated", annotated)
	for _, tt := range []struct{ name, text string }{
		{"empty", `()`},
		{"strings", `(named = "x", base64 = "hello", hex = "hello", color = lightBlue, blocks = ["ab", ""], normal = "other")`},
		{"flat struct", `(flat = (number = 3, text = "x", right = "y"), group = (long = -7, isOn = false))`},
		{"group in a union", `(second = 7, shape = (box = (width = 1)), animal = (fish = (says = 3)), value = (list = [(number = 1)]))`},
		{"nothing", `(third = void, animal = (none = void), value = (nothing = void), valued = (nothing = void))`},
		{"values", `(first = "x", shape = (circle = 0.5), animal = (cat = (says = "meow")), valued = (list = [(right = "r")]))`},
		{"defaults", `(union2 = (number = 7))`},
		{"JSON", `(any = (object = [(name = "x", value = (array = [(number = 1), (string = "s"), (boolean = true), (null = void)]))]))`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			from, err := capnp.Unmarshal(s.convert(t, tt.text, "text:binary"))
			if err != nil {
				t.Fatal(err)
			}
			root, err := from.Root()
			if err != nil {
				t.Fatal(err)
			}
			theirs := s.convert(t, tt.text, "text:json")
			ours, err := s.Results(Method{Results: types.Branded{ID: annotated}}, root.Struct())
			if err != nil {
				t.Fatal(err)
			}
			wantSameJSON(t, "Results()", ours, theirs)
			wantSameJSON(t, "Results() of what Message has made", replace(t, s.Schemas, string(theirs)), theirs)
		})
	}
}

// TestReadAnnotated reads JSON for annotated types, and compares the results with the C++ tool.
func TestReadAnnotated(t *testing.T) {
	x := loadType(t, "testdata/annotated.capnp", "Annotated", annotated)
	for _, text := range []string{
		`{"base64": "aGVs\nbG8=\n"}`, `{"base64": "aGVsbG8"}`, `{"hex": "AbCd"}`,
		`{"shape": {"kind": "box", "box": {"width": 1}}}`,
		`{"shape": {"kind": "none"}}`,
		`{"shape": {"kind": "none", "none": null}}`,
		`{"shape": {"box": {"width": 1}}}`,
		`{"says": "meow", "animal": "cat"}`,
		`{"animal": "fish", "says": 3, "lives": "sea"}`,
		`{"animal": "no animal"}`,
		`{"valueType": "text"}`,
		`{"valuedValue": "x", "valuedType": "text"}`,
		`{"valuedValue": null, "valuedType": "nothing"}`,
		`{"flat-number": 3, "flat-which": "right", "flat-right": "x"}`,
		`{"long": "-7", "isOn": false}`,
		`{"has a name": "x", "color": "light-blue"}`,
		`{"color": 1}`,
		`{"shape": {}}`,
		`{"first": "a"}`, `{"second": 5.0}`, `{"third": null}`,
	} {
		x.wantAlike(t, text)
	}
}

// replace reads JSON into a message, and returns the JSON of that message.
func replace(t *testing.T, s *Schemas, text string) []byte {
	t.Helper()
	to, err := placeNew(s, annotated, text)
	if err != nil {
		t.Fatalf("Message() of %s = %v", text, err)
	}
	again, err := s.Results(Method{Results: types.Branded{ID: annotated}}, to)
	if err != nil {
		t.Fatal(err)
	}
	return again
}

// TestAnnotationErrors passes JSON that does not fit the annotations.
func TestAnnotationErrors(t *testing.T) {
	s := loadType(t, "testdata/annotated.capnp", "Annotated", annotated)
	for _, tt := range []struct{ name, json, says string }{
		{"name", `{"has_a_name": "x"}`, `no field "has_a_name" (did you mean has a name?)`},
		{"base64", `{"base64": "?"}`, `base64: want a text in base64, not "?"`},
		{"hex", `{"hex": 7}`, `hex: want a text in hex, not 7`},
		{"tag", `{"shape": {"kind": "ball"}}`, `shape: kind: want one of none, circle, box, not "ball"`},
		{"no tag", `{"valuedValue": "x"}`, "valuedType: give one of text, list, nothing"},
		{"field of another variant", `{"animal": "cat", "lives": "on land"}`, `no field "lives"`},
		{"enumerant", `{"color": "lightBlue"}`, `want one of red, light-blue`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if _, err := placeNew(s.Schemas, annotated, tt.json); err == nil || !strings.Contains(err.Error(), tt.says) {
				t.Errorf("Message() of %s = %v, want an error with %q", tt.json, err, tt.says)
			}
		})
	}
}

// TestDescribeAnnotations compiles the description of a struct with annotations and defaults. The
// JSON stays the same.
func TestDescribeAnnotations(t *testing.T) {
	before, after := &Schemas{}, &Schemas{}
	if _, err := before.Add(compile(t, "testdata/annotated.capnp")); err != nil {
		t.Fatal(err)
	}
	text, err := schematext.File(&before.Nodes, []types.Branded{{ID: annotated}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "x.capnp")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := after.Add(compile(t, file)); err != nil {
		t.Fatal(err)
	}
	for _, json := range []string{`{}`, `{"animal": "fish", "flat-Text": "x", "union2": {"number": 8}, "color": "light-blue", "base64": "aGk="}`} {
		if got, want := string(replace(t, after, json)), string(replace(t, before, json)); got != want {
			t.Errorf("%s is\n%s\nby the description, and before\n%s\n%s", json, got, want, text)
		}
	}
}
