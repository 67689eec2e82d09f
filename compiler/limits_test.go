package compiler

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/compiler/syntax"
	"github.com/vatwork/vatwork/internal/schema/types"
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

// TestHardInputs compiles the slowest schemas of 1 MB that we know. None takes much longer than an ordinary one of that size.
func TestHardInputs(t *testing.T) {
	const size = 1 << 20
	long, links := strings.Repeat("a", size/2), func(pattern string, count int) string { return repeat(pattern, count*len(pattern)) }
	closed := func(text, last string) string { return text + fmt.Sprintf(last, strings.Count(text, ";")) }
	measure := func(text string) (time.Duration, error) {
		start := time.Now()
		_, err := compileText(header + text)
		return time.Since(start), err
	}
	usual := repeat(ordinary, size)
	base, _ := measure(usual)
	for _, c := range []struct{ name, text, want string }{
		{"ordinary", usual, ""},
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
	} {
		t.Run(c.name, func(t *testing.T) {
			const factor = 30
			took, err := measure(c.text)
			if t.Log(took); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %.500v, want %q", err, c.want)
			}
			for tries := 1; took > factor*base; tries++ { // The machine may have been busy.
				if tries == 3 {
					t.Fatalf("it takes %v, and an ordinary schema %v", took, base)
				}
				base, _ = measure(usual)
				took, _ = measure(c.text)
			}
		})
	}
}

// TestFasterThanCapnp compares the best of ten times for 10,000 lines.
func TestFasterThanCapnp(t *testing.T) {
	if longtests.Only(t); !hasCapnp() {
		t.Skip("compares with the C++ compiler: apt install capnproto")
	}
	dir, text := t.TempDir(), header
	for i := range 10_000 / strings.Count(ordinary, "\n") {
		text += strings.ReplaceAll(ordinary, "%d", fmt.Sprint(i))
	}
	file := filepath.Join(dir, "a.capnp")
	types.Fail(os.WriteFile(file, []byte(text), 0o666))
	ours, theirs := time.Hour, time.Hour
	for range 10 {
		start := time.Now()
		types.Must(types.Must(Config{}.Compile(file)).Request.Message().Marshal())
		middle := time.Now()
		types.Must(runCapnp(file, dir, nil))
		ours, theirs = min(ours, middle.Sub(start)), min(theirs, time.Since(middle))
	}
	if t.Logf("ours: %v, capnp: %v", ours, theirs); ours > theirs {
		t.Error("capnp is faster")
	}
}
