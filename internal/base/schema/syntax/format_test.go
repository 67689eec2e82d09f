package syntax

import (
	"strings"
	"testing"
)

// TestFormat shows the style. The tests of package compiler check that formatting keeps the meaning of random schemas.
func TestFormat(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"nothing", " \n", ""},
		{"spaces", "struct  A (T)$a . b ( 1 ){a@0: List (T)=[ 1,- 2 ] ;u@1 ! : union{}}", "struct A(T) $a.b(1) { a @0 :List(T) = [1, -2]; u @1! :union {} }\n"},
		{"a method", "interface I extends (A,B){\nm@0[T](a:T= .x)->(b: .B);}", "interface I extends(A, B) {\n  m @0 [T] (a :T = .x) -> (b : .B); }\n"},
		{"comments and empty lines", "\ufeff\r\n# a\r\n\r\n\r\nstruct A {# b\r\n\t\ta @0 :Text;\r\n# c\r\n\r\n      # d\r\n   }",
			"# a\n\nstruct A {  # b\n  a @0 :Text;\n  # c\n\n  # d\n}\n"},
		{"comments that are lined up", "enum E { a @0;    # a\n}\n\ufeff# no doc comment", "enum E { a @0;    # a\n}\n\n# no doc comment\n"},
		{"lines that go on", "interface I {\nm @0 (a :Text,\nb :Text)\n-> ();\n}", "interface I {\n  m @0 (a :Text,\n      b :Text)\n      -> ();\n}\n"},
		{"a value", "const a :A = (\nb = [\n1,\n],\nc = `x \n);", "const a :A = (\n  b = [\n    1,\n  ],\n  c = `x \n);\n"},
		{"imports", `using import"a" . B;using C=import "c";`, "using import \"a\".B; using C = import \"c\";\n"},
	} {
		if got, err := Format("a.capnp", []byte(c.text)); err != nil || string(got) != c.want {
			t.Errorf("%s: got %v and\n%s\nwant\n%s", c.name, err, got, c.want)
		}
	}
}

// TestFormatTooLarge formats a schema that its indentation would make too large to be read again.
func TestFormatTooLarge(t *testing.T) {
	text := "const a :A = " + strings.Repeat("[\n", 60) + strings.Repeat("1,\n", MaxSize/100) + strings.Repeat("]", 60) + ";"
	if got, err := Format("a.capnp", []byte(text)); err == nil || !strings.Contains(err.Error(), "split it") {
		t.Errorf("got %d bytes and %v, want an error", len(got), err)
	}
}
