package compiler

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/base/schema/syntax"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// mistakes are common ones. Each text follows the header, and has a » where its error is.
var mistakes = []struct{ name, text, want string }{
	{"no semicolon", "struct A {\n  a @0 :Text»\n  b @1 :Text;\n}", "a semicolon is missing"},
	{"no colon", "struct A { a @0 »Text; b @1 :Text; }", "`name @0 :Text;`"},
	{"no ordinal", "struct A { a »:Text; }", "expected a number as in `name @0 :Text;`"},
	{"ordinals from 1", "struct A { a @»1 :Text; b @2 :Text; }", "@0 is missing"},
	{"a removed field", "struct A { a @0 :Text; c @»2 :Text; }", "@1 is missing"},
	{"an ordinal twice", "enum E { a @0; b @1; c @»1; }", "the next free one is @2"},
	{"a name twice", "struct A { a @0 :Text; »a @1 :Data; }", "a is declared in line 2 already"},
	{"snake case", "struct A { »first_name @0 :Text; }", "write firstName"},
	{"an enumerant in capitals", "enum E { »DARK_RED @0; }", "write darkRed"},
	{"a field with a capital", "struct A { »Name @0 :Text; }", "write name"},
	{"a type in lower case", "struct »person {}", "write Person"},
	{"string", "struct A { a @0 :»String; }", "write Text"},
	{"Uint32", "struct A { a @0 :»Uint32; }", "did you mean UInt32?"},
	{"a typing error", "struct Person {} struct A { a @0 :»Persn; }", "did you mean Person?"},
	{"a type without its import", `using O = import "other.capnp"; struct A { a @0 :»Used; }`, "did you mean O.Used?"},
	{"a map", "struct A { a @0 :»Map(Text, Text); }", "a list of structs with a key and a value"},
	{"angle brackets", "struct A { a @0 :List»<Text>; }", "List(Text)"},
	{"a slice", "struct A { a @0 :»[]Text; }", "List(Type)"},
	{"a comment of Go", "»// A thing.\nstruct A {}", "comments begin with #"},
	{"a message", "»message A { string a = 1; } struct B { a @0 :A; }", "write struct"},
	{"a field of protobuf", "struct A { Text »a = 1; }", "`name @0 :Text;`"},
	{"an import of protobuf", `»import "other.capnp";`, "using Name = import"},
	{"no closing brace", "struct A »{\n  a @0 :Text;\n", "this { is not closed"},
	{"a semicolon after a brace", "struct A {}»;", "remove this semicolon"},
	{"commas in an enum", "enum E { a @0», b @1; }", "not with a comma"},
	{"single quotes", "const a :Text = »'a';", "double quotes"},
	{"an open text", "struct A {\n  a @0 :Text = »\"a;\n  b @1 :Text;\n}", `the closing " is missing`},
	{"no space before a minus", "const a :Int8 »=-1;", "put a space between = and -"},
	{"a missing file", `using A = »import "missing.capnp"; struct B { a @0 :A.A; }`, "cannot import"},
	{"an id of one's own making", "struct A @»0x1234 {}", "use this new one, @0x"},
	{"a copied id", "struct A @»0xe5d4c3b2a1908f00 {}", "a.capnp:1 has the same id"},
	{"a union of one", "struct A { »union { a @0 :Text; } }", "at least two members"},
	{"a union with a number", "struct A { u @»0 :union { a @1 :Text; b @2 :Text; } }", "write `u :union {`"},
	{"a default of another type", `struct A { a @0 :UInt8 = »"1"; }`, "expected a value of the type UInt8"},
	{"a default out of range", "struct A { a @0 :UInt8 = »256; }", "from 0 to 255"},
	{"an enumerant with its enum", "enum E { a @0; } struct A { e @0 :E = »E.a; }", "write a"},
	{"a constant without its scope", "const max :UInt8 = 1; struct A { a @0 :UInt8 = »max; }", "write .max"},
	{"an unknown field in a value", `struct A { name @0 :Text; } const a :A = (»nam = "a");`, "did you mean name?"},
	{"a constant that is itself", "const a :UInt8 = .b; const b :UInt8 = ».a;", "defined by itself"},
	{"a result without a name", "interface I { get @0 () -> »Text; }", "write `(value :Text)`"},
	{"a parameter with an ordinal", "interface I { put @0 (a »@0 :Text); }", "parameters have no numbers"},
	{"a parameter twice", "interface I { put @0 (a :Text, »a :Text); }", "declared in line 2 already"},
	{"a method in a struct", "struct A { get @0 »() -> (); }", "declare them in an interface"},
	{"a field in an interface", "interface I { name @0 »:Text; }", "an interface can't have fields"},
	{"extends without parentheses", "interface A {} interface B extends »A {}", "extends(Base)"},
	{"a number as a generic argument", "struct Box(T) {} struct A { a @0 :Box(»Int32); }", "wrap Int32 in a struct"},
	{"a list of a generic parameter", "struct Box(T) { all @0 :»List(T); }", "use a struct with a field of that type"},
	{"a standard annotation in the wrong place", `interface I { put @0 (a :Data $»import "/capnp/compat/json.capnp".hex); }`, "targets are [field]"},
	{"an annotation in the wrong place", "annotation a(field) :Void; struct A $»a {}", "its targets are [field]"},
}

// TestMistakes wants one error for each mistake, at its place and with a way out. With -v, it shows what capnp says, too.
func TestMistakes(t *testing.T) {
	dir := t.TempDir()
	types.Fail(os.CopyFS(dir, os.DirFS("testdata")))
	for _, m := range mistakes {
		t.Run(m.name, func(t *testing.T) {
			before, after, _ := strings.Cut(header+m.text, "»")
			place := fmt.Sprintf("a.capnp:%d:%d: ", strings.Count(before, "\n")+1, len(before)-strings.LastIndex(before, "\n"))
			_, err := compileText(before + after)
			all, _ := errors.AsType[syntax.Errors](err)
			if len(all) != 1 || !strings.HasPrefix(err.Error(), place) || !strings.Contains(all[0].Message, m.want) {
				t.Errorf("got\n%v\nwant one error, at %s with %q", err, place, m.want)
			}
			if hasCapnp() {
				file := filepath.Join(dir, "a.capnp")
				types.Fail(os.WriteFile(file, []byte(before+after), 0o666))
				_, theirs := runCapnp(file, dir, nil)
				if t.Logf("\n%v\ncapnp: %v", err, theirs); theirs == nil {
					t.Error("capnp accepts it")
				}
			}
		})
	}
}

// TestAllErrorsAtOnce shows errors of syntax and of meaning together, in the order of their places.
func TestAllErrorsAtOnce(t *testing.T) {
	_, err := compileText(header + "struct A {\r\n\ta @0 :Txt;\r\n\tb @1 Text;\r\n\tc @2 :Text = \"é\" $missing;\r\n}\r\n")
	const want = "a.capnp:3:8: Txt is not declared: did you mean Text?\n" +
		"    \ta @0 :Txt;\n" +
		"    \t      ^^^\n" +
		"a.capnp:4:7: expected \":\" as in `name @0 :Text;`, found \"Text\"\n" +
		"    \tb @1 Text;\n" +
		"    \t     ^^^^\n" +
		"a.capnp:5:20: missing is not declared: declare it, or import it as in `using import \"file.capnp\".missing;`\n" +
		"    \tc @2 :Text = \"é\" $missing;\n" +
		"    \t                  ^^^^^^^"
	if err == nil || err.Error() != want {
		t.Errorf("got\n%v\nwant\n%s", err, want)
	}
}

// TestNoID follows the advice of the error.
func TestNoID(t *testing.T) {
	_, err := compileText("struct A {}")
	all, _ := errors.AsType[syntax.Errors](err)
	if len(all) != 1 {
		t.Fatalf("got %v, want one error", err)
	}
	if _, err := compileText(all[0].Message[strings.Index(all[0].Message, "@"):] + "struct A {}"); err != nil {
		t.Error(err)
	}
}
