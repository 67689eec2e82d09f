package dynamic

import (
	"fmt"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/jsontree"
	"github.com/vatwork/vatwork/internal/schema/schematext"
)

// valuesID is the type id of Values in testdata/values.capnp.
const valuesID = 0xb5d3f19e7c0a2846

// TestValues reads values in the forms that programs write, and compares the message with that of the C++ tool. Each
// reads what the other prints.
func TestValues(t *testing.T) {
	x := loadType(t, "testdata/values.capnp", "Values", valuesID)
	for _, text := range []string{
		`{"int32": 1e3, "int64": 1000.0, "uint8": 2.5e1, "int8": -128}`,
		`{"int32": -0, "uint8": -0, "uint64": -0.0, "int64": 0e9}`,
		`{"int32": 0e-999, "normal": 0}`,
		`{"int32": "12", "int64": "-9223372036854775808", "uint64": "18446744073709551615"}`,
		`{"int64": 1e18, "uint64": 9007199254740992, "normal": -7}`,
		`{"float32": 0.1, "float64": 1.7976931348623157e308}`,
		`{"float32": 16777217, "float64": -0.0}`,
		`{"float32": "NaN", "float64": "NaN"}`,
		`{"float32": "Infinity", "float64": "-Infinity", "floats": [1, "NaN", 1e-45, 3.4028234663852886e38]}`,
		`{"float64": "1.5"}`,
		`{"bool": true, "void": null, "color": "blue", "colors": ["red", 2, 1.0, 77]}`,
		`{"text": "\u0085\/\b\f\n\r\t\"\\ \u0001\u0000", "\u0061": "x"}`,
		`{"text": "é 👨` + "\u200d" + `👩 ` + "\U000E0067" + `"}`,
		`{"data": [0, 255, 1.0, 2e0], "lists": [[1], []]}`,
		`{"b": 5}`, `{"c": null}`, `{"d": {}}`, `{"d": {"y": "y"}, "group": {"x": 1, "y": "z"}}`,
		`{"ints": [1, "2", 3.0], "color": 1}`,
		`{"any": {"b": 1, "a": [null, true, "x"], "d": {"c": 1e300}}}`,
		`{"any": null}`,
		`{}`,
	} {
		x.wantAlike(t, text)
	}
}

// TestExactValues reads valid values that the C++ tool changes or rejects.
func TestExactValues(t *testing.T) {
	x := loadType(t, "testdata/values.capnp", "Values", valuesID)
	for text, want := range map[string]string{
		`{"int64": 9007199254740993, "uint64": 18446744073709551615}`: `"int64": "9007199254740993", "uint8": 0, "uint64": "18446744073709551615"`,
		`{"int64": 9007199254740993.0}`:                               `"int64": "9007199254740993"`,
		`{"text": "\ud83d\ude00"}`:                                    `"text": "😀"`,
		`{"text": null, "inner": null, "group": null}`:                `"group": {"x": 0}`,
		`{"a": null, "b": 5, "d": null}`:                              `"b": 5`,
		`{"d": null}`:                                                 `"d": {"x": 0}`,
		`{"any": [9007199254740992, 1152921504606847000]}`:            `"any": [9007199254740992, 1152921504606847000]`,
		`{"defaults": {"data": []}, "old": {"y": []}}`:                `"old": {"y": []}, "defaults": {"float": "-Infinity", "data": []`,
		`{"data": "text"}`:                                            `"data": [116, 101, 120, 116]`,
	} {
		if got := x.print(t, x.read(t, text)); !strings.Contains(got, want) {
			t.Errorf("%s is %s, want %s in it", text, got, want)
		}
	}
}

// TestWrongValues passes values that are invalid or ambiguous. The error names the field.
func TestWrongValues(t *testing.T) {
	x := loadType(t, "testdata/values.capnp", "Values", valuesID)
	for text, says := range map[string]string{
		`{"int32": 1.5}`:                    "int32: want a whole number from -2147483648 to 2147483647, not 1.5",
		`{"int32": 1e999999999}`:            "int32: want a whole number",
		`{"int32": 1e-999}`:                 "int32: want a whole number",
		`{"float64": null}`:                 "float64: want a number, not null",
		`{"floats": [1, null]}`:             "floats: [1]: want a number, not null",
		`{"lists": [null]}`:                 "lists: [0]: want a list",
		`{"int32": 1, "int32": 2}`:          "int32: duplicate key",
		`{"a": "x", "\u0061": "y"}`:         "a: duplicate key",
		`{"inner": {"x": 1, "x": 1}}`:       "inner: x: duplicate key",
		`{"any": [{"b": 1, "b": 2}]}`:       "any: [0]: b: duplicate key",
		`{"any": 9007199254740993}`:         "would round 9007199254740993",
		`{"any": {"\ud83d": 1}}`:            "half of a pair",
		`{"int8": 128}`:                     "int8: want a whole number from -128 to 127, not 128",
		`{"uint8": -1}`:                     "uint8: want a whole number from 0 to 255, not -1",
		`{"uint64": 1.8446744073709552e19}`: "uint64: want a whole number from 0 to 18446744073709551615",
		`{"int32": null}`:                   "int32: want a whole number",
		`{"int32": "1,000"}`:                `int32: want a whole number from -2147483648 to 2147483647, not "1,000"`,
		`{"float64": "1,5"}`:                `float64: want a number, not "1,5"`,
		`{"float64": 1e999}`:                `float64: want a number up to 1.7976931348623157e+308, or "Infinity", not 1e999`,
		`{"float32": 1e39}`:                 `float32: want a number up to 3.4028235e+38, or "Infinity", not 1e39`,
		`{"float64": NaN}`:                  `float64: NaN is no JSON: only a Float32 or Float64 can have that value, in quotes`,
		`{"floats": [1, 2, ]}`:              "trailing comma",
		`{"bool": true,}`:                   "trailing comma",
		`{"floats": [1, -Infinity]}`:        `floats: [1]: -Infinity is no JSON`,
		`{"inner": {"x": 01}}`:              "inner: invalid character",
		`{"bool": "TRUE"}`:                  `bool: want true or false, not "TRUE"`,
		`{"bool": 1}`:                       "bool: want true or false, not 1",
		`{"color": true}`:                   "color: want one of red, green, blue, not true",
		`{"color": 65536}`:                  "color: want one of red, green, blue, not 65536",
		`{"color": null}`:                   "color: want one of red, green, blue, not null",
		`{"data": [256]}`:                   "data: [0]: want a whole number from 0 to 255, not 256",
		`{"text": "\ud83d"}`:                "text: ",
		"{\"text\": \"caf\xe9\"}":           "text: ",
		`{"void": {}}`:                      "void: want null, not {}",
		`{"a": "x", "b": 5}`:                "a and b: give one of them",
		`{"c": null, "b": 5}`:               "b and c: give one of them",
		`{"Int32": 5}`:                      `no field "Int32" (did you mean int32?)`,
		`{"inner": {"x": 1}`:                "unexpected EOF",
		`{"int32": 5} {"int32": 6}`:         "more than one value",
		`{"int32": 5,}`:                     "trailing comma",
	} {
		if _, err := placeNew(x.Schemas, valuesID, text); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("Message() of %s = %v, want an error with %q", text, err, says)
		}
	}
}

// TestValuesOfPages passes what a page sends. Values that would change are refused.
func TestValuesOfPages(t *testing.T) {
	x := loadType(t, "testdata/values.capnp", "Values", valuesID)
	r := Reader{Codec: NewCodec(&x.Nodes, &CapnWeb)}
	of := types.Must(r.Codec.Struct(types.Branded{ID: valuesID}))
	for text, want := range map[string]string{
		`{"int64": -9007199254740991, "uint64": 1e15}`:     `"int64": "-9007199254740991", "uint8": 0, "uint64": "1000000000000000"`,
		`{"int64": ["bigint", "9007199254740993"]}`:        `"int64": "9007199254740993"`,
		`{"float32": ["inf"], "float64": ["bigint", "5"]}`: `"float32": "Infinity", "float64": 5`,
		`{"float64": 1e300, "normal": null}`:               `"normal": -7`,
		`{"defaults": {"data": ["bytes", ""]}}`:            `"data": []`,
		`{"int64": 9007199254740992}`:                      "int64: want a bigint",
		`{"int64": -9007199254740992}`:                     "int64: want a bigint",
		`{"uint64": 1e18}`:                                 "uint64: want a bigint",
		`{"ints": [[1152921504606847000]]}`:                "ints: [0]: want a bigint",
		`{"float32": 1e39}`:                                "float32: want a number up to 3.4028235e+38, or Infinity",
		`{"float64": ["bigint", "9007199254740993"]}`:      "would round the bigint",
		`{"floats": [[1, null]]}`:                          "floats: [1]: want a number",
		`{"colors": [[["undefined"]]]}`:                    "colors: [0]: want one of",
		`{"int32": 1, "int32": 2}`:                         "int32: duplicate key",
	} {
		d := &jsontree.Document{Text: []byte(text)}
		types.Fail(d.Parse(maxNesting))
		_, seg := capnp.NewSingleSegmentMessage(nil)
		to := types.Must(capnp.NewRootStruct(seg, of.Node.Size))
		got := fmt.Sprint(r.Struct(of, to, jsontree.Value{In: d}))
		if got == "<nil>" {
			got = x.print(t, to)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s gives %s, want %s in it", text, got, want)
		}
	}
}

// TestReadableData prints Data as text if it is readable. Both forms are read as the same bytes.
func TestReadableData(t *testing.T) {
	x := loadType(t, "testdata/values.capnp", "Values", valuesID)
	x.ReadableData = true
	for _, want := range []string{`"data": "Hello, \n"`, `"data": [0, 255]`, `"data": [1, 2]`} {
		if got := x.print(t, x.read(t, "{"+want+"}")); !strings.Contains(got, want) {
			t.Errorf("%s is printed as %s", want, got)
		}
	}
}

// TestDescribeValues reads a struct with its own description. The fields keep their places and defaults.
func TestDescribeValues(t *testing.T) {
	x := loadType(t, "testdata/values.capnp", "Values", valuesID)
	all := []types.Branded{{ID: valuesID}}
	text, err := schematext.File(&x.Nodes, all)
	if err != nil {
		t.Fatal(err)
	}
	described := x.wantSameDescribed(t, text, all)
	for _, text := range []string{`{}`, `{"old": {"y": null}}`, `{"old": {"x": 7}, "defaults": {"float": 7, "data": [], "values": {}}}`} {
		message := x.read(t, text)
		if got, want := described.print(t, message), x.print(t, message); got != want {
			t.Errorf("%s is\n%s\nby the description, want\n%s", text, got, want)
		}
	}
}
