package compiler

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/base/schema/syntax"
	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// repeat returns about size bytes of a pattern, in which %d counts from 0, and %+ is one more.
func repeat(pattern string, size int) string {
	var text []byte
	for i := 0; len(text) < size; i++ {
		for j, part := range strings.Split(pattern, "%") {
			if j > 0 {
				text, part = strconv.AppendInt(text, int64(i+strings.Index("d+", part[:1])), 10), part[1:]
			}
			text = append(text, part...)
		}
	}
	return string(text)
}

// ordinary has 20 lines.
const ordinary = `struct Item%d {
  # A thing for sale.
  id @0 :UInt64;
  name @1 :Text = "unnamed";
  state @2 :State;
  parts @3 :List(Item%d);
  union {
    none @4 :Void;
    price :group { amount @5 :UInt32; tax @6 :Float32 = 0.2; }
  }
  enum State { new @0; used @1; }
}

interface Shop%d {
  find @0 (name :Text, limit :UInt16 = 10) -> (items :List(Item%d));
  # Finds items by their names.
  buy @1 (item :Item%d) -> (receipt :Text);
}
const first%d :Item%d = (id = 1, state = used);

`

type hardInput struct{ name, text, want string }

// hardInputs returns the slowest schemas of 1 MB that we know, after an ordinary one of that size.
func hardInputs() []hardInput {
	const size = 1 << 20
	long, links := strings.Repeat("a", size/2), func(pattern string, count int) string { return repeat(pattern, count*len(pattern)) }
	closed := func(text, last string) string { return text + fmt.Sprintf(last, strings.Count(text, ";")) }
	return []hardInput{
		{"ordinary", repeat(ordinary, size), ""},
		{"brackets", "const a :Text = " + strings.Repeat("[", size), "nested more than"},
		{"structs in structs", repeat("struct A {", size), "nested more than"},
		{"dots", "using A = B" + repeat(".B", size) + ";", "nested more than"},
		{"errors", repeat(";", size), "stopped after 100 errors"},
		{"unknown names", repeat("const a%d :Unknown%d = 1;", size), "stopped after 100 errors"},
		{"methods", "interface A {" + repeat("m%d@%d();", size/2) + "} interface B {" + repeat("m%d@%d();", size/2) + "}", "steps"},
		{"fewer methods", "interface A {" + repeat("m%d@%d(a:Text,b:Text,c:Text,d:Text);", size*2/3) + "}", ""},
		{"parameters", "using T = Text; interface A {" + repeat("m%d@%d(a:T,b:T,c:T,d:T,e:T,f:T,g:T,h:T,i:T,j:T,k:T,l:T,m:T);", size) + "}", "steps"},
		{"declarations", repeat("enum E%d{}", size), "steps"},
		{"a list", "const a :List(UInt8) = [" + repeat("1,", size) + "];", ""},
		{"a list of structs", "struct S { a @0 :UInt8; } const a :List(S) = [" + repeat("(),", size) + "];", ""},
		{"annotations", "annotation a(*) :Void; struct S " + repeat("$a", size) + "{}", "steps"},
		{"a long name", "struct A" + long + "{" + repeat("struct B%d {}", size/2) + "}", "more than 67108864 bytes"},
		{"a long name that is missing", "using A = B" + long + ";" + repeat("const a%d :A = 1;", size/2), "is not declared"},
		{"a chain of aliases", closed(repeat("using A%d = A%+;", size), "using A%d = Text;"), "shorten the chain"},
		{"a chain of constants", closed(repeat("const a%d :Int8 = .a%+;", size), "const a%d :Int8 = 1;"), "shorten the chain"},
		{"types that double", "struct P(A, B) {} using A0 = Text;" + links("using A%+ = P(A%d, A%d);", 99), "more than 1000 names"},
		{"large types", "struct P(A, B) {} using A0 = Text;" + links("using A%+ = P(A%d, A%d);", 7) + "struct S {" + repeat("f%d@%d:A7;", size/2) + "}", "steps"},
		{"values that double", "struct S { all @0 :List(S); } const a0 :S = ();" + links("const a%+ :S = (all = [.a%d, .a%d]);", 99), "steps"},
		{"large values", "struct S {" + repeat("f%d@%d:Text;", size/2) + "} const a :List(S) = [" + repeat("(),", size/2) + "];", "steps"},
		{"a text in many places", `const a :Text = "` + long + `"; const b :List(Text) = [` + repeat(".a,", size/2) + "];", "steps"},
		{"a wide union", "struct S { union { a :group {" + closed(repeat("f%d@%d:Int64;", size), "} b @%d :Void; } }"), "steps"},
		{"deep groups", "struct S {" + strings.Repeat("g :group {", 60) + repeat("f%d@%d:Bool;", size) + strings.Repeat("}", 61), ""},
		{"unknown enumerants", "enum E { ! " + repeat("e%d@%d;", size/2) + "} const a :List(E) = [" + repeat("x,", size/2) + "];", "expected an enumerant"},
		{"unknown fields", "struct S { g :group {" + repeat("f%d@%d:Bool;", size/2) + "! } } const a :S = (" + repeat("x=1,", size/2) + ");", "expected a field"},
		{"names from far outside", strings.Repeat("struct A(P) {", 60) + "interface I extends(" +
			repeat("J,", size) + ") {}" + strings.Repeat("}", 60) + "interface J {}", "steps"},
		{"generic parameters", "struct S(" + repeat("T%d,", size) + ") {}", "more than 1000 generic parameters"},
		{"a file that is too large", strings.Repeat(" ", syntax.MaxSize), "at most 8388608 bytes"},
	}
}

// TestHardInputs expects that a limit stops each schema that would take too long.
func TestHardInputs(t *testing.T) {
	for _, c := range hardInputs() {
		t.Run(c.name, func(t *testing.T) {
			if c.want == "" && c.name != "ordinary" || c.want == "steps" && c.name != "values that double" {
				longtests.Extra(t) // These compile a megabyte, or use up all steps.
			}
			if _, err := compileText(header + c.text); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %.500v, want %q", err, c.want)
			}
		})
	}
}

// BenchmarkHardInputs shows that no schema takes much longer than the ordinary one.
func BenchmarkHardInputs(b *testing.B) {
	for _, c := range hardInputs() {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				_, _ = compileText(header + c.text) // TestHardInputs checks the errors.
			}
		})
	}
}

// BenchmarkAgainstCapnp compiles 10,000 lines with this package and with the C++ compiler.
func BenchmarkAgainstCapnp(b *testing.B) {
	if !hasCapnp() {
		b.Skip("compares with the C++ compiler: apt install capnproto")
	}
	dir, text := b.TempDir(), header
	for i := range 10_000 / strings.Count(ordinary, "\n") {
		text += strings.ReplaceAll(ordinary, "%d", fmt.Sprint(i))
	}
	file := filepath.Join(dir, "a.capnp")
	types.Fail(os.WriteFile(file, []byte(text), 0o666))
	b.Run("ours", func(b *testing.B) {
		for b.Loop() {
			types.Must(types.Must(Config{}.Compile(file)).Request.Message().Marshal())
		}
	})
	b.Run("capnp", func(b *testing.B) {
		for b.Loop() {
			types.Must(runCapnp(file, dir, nil))
		}
	})
}
