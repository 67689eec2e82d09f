package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/source"
)

const (
	olderPerson  = "@0xb329c2347609f1e6;\r\nstruct Person {\r\n  name @0 :Text;\r\n  age @1 :UInt8;\r\n}\r\n"
	olderGreeter = "@0xb329c2347609f1e7;\ninterface Greeter {\n  greet @0 (to :import \"/people/person.capnp\".Person) -> (greeting :Text);\n}\n"
)

// TestAgainst runs the command in a repository, as a CI job does.
func TestAgainst(t *testing.T) {
	dir := newModule(t, map[string]string{"my greeting/greeting.capnp": olderGreeter, "people/person.capnp": olderPerson})
	git := func(args ...string) string { return runGit(t, dir, args...) }
	git("init", "-b", "main")
	git("add", ".")
	git("commit", "-m", "older")
	git("branch", "copy")
	writeFiles(t, dir, map[string]string{
		"my greeting/greeting.capnp": strings.Replace(olderGreeter, "-> (greeting :Text)", "-> (greeting :Text, language :Text)", 1),
		"broken/a.capnp":             "@0xb329c2347609f1e8;\nstruct A { a @0 :B; }\n", "main.txt": "", "v1/greeting.capnp": olderGreeter,
		"copy/people/person.capnp": strings.Replace(olderPerson, "UInt8", "Int8", 1),
	})
	const (
		newResult = `greeting.capnp:3: Greeter.greet: result "language" is new: programs that call or serve it must be changed`
		newType   = "person.capnp:4: Person.age is UInt16, was UInt8: old messages are misread\n"
	)
	for _, c := range []struct {
		name string
		age  string // its type in the schema today
		args string // separated by commas
		code int
		want string // in the output
	}{
		{"nothing breaks messages", "UInt8", "-against,main,people,my greeting", 0, newResult},
		{"but programs", "UInt8", "-against,main,-fail,programs,people,my greeting", 1, "changes since main that break messages: 0, and only programs: 1"},
		{"an import breaks messages", "UInt16", "-against,main,my greeting/greeting.capnp", 1, newType},
		{"the other type is in a folder", "Int8", "-against,./copy,people/person.capnp", 0, ""},
		{"a file", "UInt8", "-against,v1/greeting.capnp,my greeting/greeting.capnp", 0, newResult},
		{"an import that is not there", "UInt8", "-against,main", 2, "broken/a.capnp:2:"},
		{"no such version", "UInt8", "-against,release", 2, `"release" is not a file, directory or Git revision here`},
		{"a name of two things", "UInt8", "-against,copy,people", 2, "write ./copy or copy~0"},
		{"a file that is new", "UInt8", "-against,main,copy/people/person.capnp", 2, "main has no copy/people/person.capnp. If it is new"},
		{"a file that is not there", "UInt8", "-against,main,people/persons.capnp", 2, "people/persons.capnp: no such file or directory"},
		{"a version that does not compile", "UInt8", "-against,broken/a.capnp,people/person.capnp", 2, "broken/a.capnp does not compile: "},
		{"an empty variable", "UInt8", "-against,,people", 2, "-against is empty"},
		{"an unknown kind", "UInt8", "-against,main,-fail,all,people", 2, "want messages or programs"},
	} {
		t.Run(c.name, func(t *testing.T) {
			writeFiles(t, dir, map[string]string{"people/person.capnp": strings.Replace(olderPerson, "UInt8", c.age, 1)})
			before := git("status", "--short")
			out, code := vatgen(dir, strings.Split(c.args, ",")...)
			if code != c.code || !strings.Contains(out, c.want) || c.want == "" && len(out) > 0 {
				t.Errorf("exit code %d, want %d, and %q in\n%s", code, c.code, c.want, out)
			}
			if after := git("status", "--short"); after != before {
				t.Errorf("the repository has changed:\n%s", after)
			}
		})
	}
}

// TestAgainstAllImports finds the changes in each of the imports of a schema.
func TestAgainstAllImports(t *testing.T) {
	version := func(number string) string {
		return newModule(t, map[string]string{
			"a.capnp": "@0xb329c2347609f1e1;\nstruct A { b @0 :import \"b.capnp\".B; c @1 :import \"c.capnp\".C; }\n",
			"b.capnp": "@0xb329c2347609f1e2;\nstruct B { n @0 :" + number + "; }\n",
			"c.capnp": "@0xb329c2347609f1e3;\nstruct C { n @0 :" + number + "; }\n",
		})
	}
	var out strings.Builder
	err := compareAgainst(&out, version("Int8"), []string{filepath.Join(version("Int16"), "a.capnp")}, failOnMessages, source.Options{})
	for _, want := range []string{"B.n is Int16, was Int8", "C.n is Int16, was Int8"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("error: %v; want %q in\n%s", err, want, &out)
		}
	}
}

func runGit(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.Command("git", append([]string{"-c", "user.name=a", "-c", "user.email=a@example.com", "-c", "protocol.file.allow=always"}, args...)...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("git %s: %v\n%s", args, err, out)
	}
	return string(out)
}
