package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

const greeter = `@0xb329c2347609f1e7;
interface Greeter { greet @0 (name :Text, to :import "../people/person.capnp".Person) -> (greeting :Text); }
`

const person = `@0xb329c2347609f1e6;
struct Person { name @0 :Text; }
`

// TestPackages generates the packages of two schemas, one of which imports the other, and compiles them with a program.
func TestPackages(t *testing.T) {
	dir := newModule(t, map[string]string{
		"my-greeting/greeting.capnp": greeter,
		"people/person.capnp":        person,
		"main.go": `package main

import (
	"context"

	mygreeting "example.com/user/my-greeting"
	old "example.com/user/my-greeting/capnpgo"
	"example.com/user/people"
)

type greeter struct{}

func (greeter) Greet(_ context.Context, name string, to people.Person) (string, error) { return name + to.Name, nil }

func main() {
	_ = mygreeting.NewGreeter(greeter{})
	_ = old.Greeter{}
}
`,
	})
	file := filepath.Join(dir, "my-greeting/greeting.capnp")
	if err := run([]string{file}); err != nil {
		t.Fatal(err)
	}
	build(t, dir)

	// A second schema joins the package.
	writeFiles(t, dir, map[string]string{"my-greeting/answer.capnp": "@0xb329c2347609f1e5;\nstruct Answer { greeter @0 :import \"greeting.capnp\".Greeter; }\n"})
	if err := run([]string{filepath.Join(dir, "my-greeting/answer.capnp")}); err != nil {
		t.Fatal(err)
	}
	build(t, dir)

	// A schema gets another name.
	if err := os.Rename(filepath.Join(dir, "my-greeting/answer.capnp"), filepath.Join(dir, "my-greeting/reply.capnp")); err != nil {
		t.Fatal(err)
	}
	if err := run([]string{filepath.Join(dir, "my-greeting/reply.capnp")}); err != nil {
		t.Fatal(err)
	}
	build(t, dir)

	// Now it comes second by name, so capnpc-go has written RegisterSchema into the code of the other schema.
	if strings.Contains(read(t, filepath.Join(dir, "my-greeting/capnpgo/reply.capnp.go")), "RegisterSchema") {
		t.Error("RegisterSchema is not in the code of the first schema")
	}
	if err := os.Rename(filepath.Join(dir, "my-greeting/reply.capnp"), filepath.Join(dir, "my-greeting/response.capnp")); err != nil {
		t.Fatal(err)
	}
	if err := run([]string{filepath.Join(dir, "my-greeting/response.capnp")}); err != nil {
		t.Fatal(err)
	}
	build(t, dir)

	before := read(t, filepath.Join(dir, "my-greeting/greeting.vat.go"))
	if err := run([]string{file}); err != nil {
		t.Fatal(err)
	}
	if read(t, filepath.Join(dir, "my-greeting/greeting.vat.go")) != before {
		t.Error("the code depends on which schema is given")
	}
}

// TestSchemasOfOthers uses a type of a schema in another module.
func TestSchemasOfOthers(t *testing.T) {
	dir := newModule(t, map[string]string{"a/a.capnp": "@0xb329c2347609f1e1;\nstruct A { id @0 :import \"/capnp/rpc-twoparty.capnp\".VatId; }\n"})
	t.Chdir(dir)
	args := []string{"a/a.capnp"}
	if err := run(args); err == nil || !strings.Contains(err.Error(), "vatgen -o DIR /capnp/rpc-twoparty.capnp") {
		t.Errorf("without code: %v", err)
	}
	if err := run([]string{"-o", "twoparty", "/capnp/rpc-twoparty.capnp"}); err != nil {
		t.Fatal(err)
	}
	if err := run(args); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(read(t, "a/a.vat.go"), `"example.com/user/twoparty"`) {
		t.Error("the package of the other schema is not imported")
	}
	if err := run([]string{"-o", "twoparty", "/capnp/rpc.capnp"}); err != nil { // A second standard file joins the package.
		t.Fatal(err)
	}
	build(t, dir)
}

// TestImportsOfImports imports a schema that imports a schema of another module.
func TestImportsOfImports(t *testing.T) {
	longtests.Extra(t)
	dir := newModule(t, map[string]string{
		"a/a.capnp": "@0xb329c2347609f1e1;\nstruct A { b @0 :import \"/b/b.capnp\".B; }\n",
		"b/b.capnp": "@0xb329c2347609f1e2;\nstruct B { g @0 :import \"/github.com/vatwork/vatwork/examples/hello/greeting/greeting.capnp\".Greeter; }\n",
	})
	if err := run([]string{filepath.Join(dir, "a/a.capnp")}); err != nil {
		t.Fatal(err)
	}
	build(t, dir)
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestErrors makes the mistakes of users, and checks the error messages.
func TestErrors(t *testing.T) {
	for _, c := range []struct {
		name  string
		files map[string]string
		want  []string // in the error
	}{
		{"a file that is not there", nil, []string{"a/a.capnp", "no such file"}},
		{"a folder", map[string]string{"a/a.capnp/a.capnp": person}, []string{"a/a.capnp is a directory", "*.capnp"}},
		{"a mistake in a schema", map[string]string{"a/a.capnp": "@0xb329c2347609f1e1;\nstruct A { b @0 :C; }\n"},
			[]string{"a/a.capnp:2:", "C is not declared"}},
		{"a comment in Latin-1", map[string]string{"a/a.capnp": person + "# caf\xe9\n"}, []string{"a/a.capnp:", "not in UTF-8"}},
		{"a package of capnpc-go", map[string]string{"a/a.capnp": person, "a/a.capnp.go": "package a\n"},
			[]string{"programs may import that", "vatgen -o api a.capnp"}},
		{"packages that need each other", map[string]string{
			"a/a.capnp": "@0xb329c2347609f1e1;\nstruct A { b @0 :import \"../b/b.capnp\".B; }\n",
			"b/b.capnp": "@0xb329c2347609f1e2;\nstruct B { a @0 :import \"../a/a.capnp\".A; }\n",
		}, []string{"example.com/user/a and example.com/user/b would import each other", "one directory"}},
		{"methods of one name", map[string]string{"a/a.capnp": `@0xb329c2347609f1e1;
interface A { close @0 (force :Bool); }
interface B { close @0 (); }
interface C extends(A, B) {}
`}, []string{"C inherits another method close from B", `$Go.name("other")`}},
		{"an import from outside of the module", map[string]string{"a/a.capnp": "@0xb329c2347609f1e1;\nusing X = import \"../../x.capnp\";\n"},
			[]string{"a/a.capnp:2:", "outside of the directory"}},
		{"an import that is not there", map[string]string{"a/a.capnp": "@0xb329c2347609f1e1;\nusing X = import \"/other/x.capnp\";\n"},
			[]string{"a/a.capnp:2:", "vatgen -I DIR"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := newModule(t, c.files)
			err := run([]string{filepath.Join(dir, "a/a.capnp")})
			if err == nil {
				t.Fatal("no error")
			}
			for _, want := range c.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("got %q, want %q in it", err, want)
				}
			}
			if found, _ := filepath.Glob(filepath.Join(dir, "*", "*.vat.go")); len(found) > 0 {
				t.Errorf("%q was written", found)
			}
		})
	}
}

// TestFolderNames refuses to write a package that Go cannot import.
func TestFolderNames(t *testing.T) {
	dir := newModule(t, map[string]string{"my api/a.capnp": person})
	if err := run([]string{filepath.Join(dir, "my api", "a.capnp")}); err == nil || !strings.Contains(err.Error(), "rename the directory") {
		t.Errorf("got %v, want an error that says what to do", err)
	}
}

func TestOutsideOfModule(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"a.capnp": person})
	if err := run([]string{filepath.Join(dir, "a.capnp")}); err == nil || !strings.Contains(err.Error(), "go mod init") {
		t.Errorf("got %v, want an error that says what to do", err)
	}
}

// TestSavedForms writes the same code for a schema however an editor has saved it, with no other program at hand.
func TestSavedForms(t *testing.T) {
	const text = "@0xb329c2347609f1e6;\nusing Go = import \"/go.capnp\";\n$Go.import(\"example.com/user/b\");\nstruct Person {\n  # Somebody.\n  name @0 :Text;\n}\n"
	dir := newModule(t, nil)
	t.Setenv("PATH", "")
	first := ""
	for _, saved := range []string{text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"), strings.ReplaceAll(text, "\n", "\r"),
		"\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"} {
		writeFiles(t, dir, map[string]string{"a/a.capnp": saved, "b/a.vat.go": ""})
		if err := run([]string{filepath.Join(dir, "a/a.capnp")}); err != nil {
			t.Fatalf("%q: %v", saved, err)
		}
		code := read(t, filepath.Join(dir, "b/a.vat.go"))
		if first = cmp.Or(first, code); code != first || !strings.Contains(code, "Somebody.\n") {
			t.Errorf("%q becomes:\n%s", saved, code)
		}
	}
}

// TestImportInComment writes the code beside the schema, because its annotation $Go.import is only a comment.
func TestImportInComment(t *testing.T) {
	dir := newModule(t, map[string]string{"a/a.capnp": person + "# $Go.import(\"example.com/user/b\");\n"})
	if err := run([]string{filepath.Join(dir, "a/a.capnp")}); err != nil {
		t.Fatal(err)
	}
	if code := read(t, filepath.Join(dir, "a/a.vat.go")); !strings.Contains(code, "package a\n") {
		t.Errorf("the code is\n%s", code)
	}
}

// TestDeepConstant generates a constant that is nested deeper than go-capnp reads by default.
func TestDeepConstant(t *testing.T) {
	schema := "@0xb329c2347609f1e4;\nstruct Link { next @0 :Link; }\nconst a0 :Link = ();\n"
	for i := range 70 {
		schema += fmt.Sprintf("const a%d :Link = (next = .a%d);\n", i+1, i)
	}
	dir := newModule(t, map[string]string{"deep/deep.capnp": schema})
	if err := run([]string{filepath.Join(dir, "deep/deep.capnp")}); err != nil {
		t.Error(err)
	}
}
