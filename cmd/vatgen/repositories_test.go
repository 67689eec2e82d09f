//go:build unix

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// A shop is a Git repository with a module, whose branch main has no schemas at first.
type shop struct {
	*testing.T
	dir string
}

func (s shop) at(name string) string { return filepath.Join(s.dir, name) }

func (s shop) git(args string) { runGit(s.T, s.dir, strings.Fields(args)...) }

func (s shop) write(name, text string) { writeFiles(s.T, s.dir, map[string]string{name: text}) }

func (s shop) link(name, target string) { types.Fail(os.Symlink(target, s.at(name))) }

func (s shop) commit(dir string) {
	s.git("-C " + dir + " add -A")
	s.git("-C " + dir + " commit -m change")
}

// breakPerson makes a change that breaks messages.
func (s shop) breakPerson(name string) { s.write(name, strings.Replace(person, "Text", "Int8", 1)) }

// submodule adds the submodule common, which has person.capnp.
func (s shop) submodule() {
	s.write("../common/person.capnp", person)
	s.git("-C ../common init -b main")
	s.commit("../common")
	s.git("submodule add ../common common")
	s.commit(".")
}

// TestAgainstInRepositories compares schemas in repositories of many shapes. No breaking change may pass.
func TestAgainstInRepositories(t *testing.T) {
	longtests.Extra(t)
	const order, found = "@0xb329c2347609f1e1;\nstruct Order { by @0 :import \"/common/person.capnp\".Person; }\n", "Person.name is Int8, was Text"
	committed := func(s shop, name string) {
		s.write(name, person)
		s.commit(".")
	}
	for _, c := range []struct {
		name    string
		prepare func(shop)
		dir     string // the current folder
		args    string // after -against main; $GIT_DIR sets that variable as for a hook
		code    int
		want    string
	}{
		{"no schemas before", func(s shop) { s.write("a/person.capnp", person) }, ".", "", 2, "nothing was compared"},
		{"submodule", func(s shop) { s.submodule(); s.breakPerson("common/person.capnp") }, ".", "", 1, found},
		{"submodule as an argument", func(s shop) { s.submodule(); s.breakPerson("common/person.capnp") }, ".", "common", 1, found},
		{"inside a submodule", func(s shop) { s.submodule(); s.breakPerson("common/person.capnp") }, "common", "", 1, found},
		{"import from a submodule", func(s shop) { s.write("a/order.capnp", order); s.submodule(); s.breakPerson("common/person.capnp") }, "a", "", 1, found},
		{"submodule that is not checked out", func(s shop) {
			s.write("other.capnp", segment)
			s.submodule()
			s.breakPerson("common/person.capnp")
			s.commit("common")
			s.git("add common")
			s.git("submodule deinit -f common")
		}, ".", "", 2, "git submodule update"},
		{"nested module", func(s shop) {
			s.write("sub/go.mod", "module sub\n")
			s.write("sub/order.capnp", order)
			s.write("other.capnp", segment)
			committed(s, "sub/common/person.capnp")
			s.breakPerson("sub/common/person.capnp")
		}, ".", "", 1, found},
		{"hook in a work tree", func(s shop) {
			s.write("sub/go.mod", "module sub\n")
			committed(s, "sub/person.capnp")
			s.git("worktree add ../tree")
			s.breakPerson("../tree/sub/person.capnp")
		}, "../tree/sub", "$GIT_DIR", 1, found},
		{"work tree inside, with another state", func(s shop) {
			committed(s, "a/person.capnp")
			s.git("worktree add tree")
			s.write("tree/a/person.capnp", "unfinished")
		}, ".", "", 0, ""},
		{"sparse checkout", func(s shop) {
			committed(s, "a/person.capnp")
			s.git("sparse-checkout set a")
			s.breakPerson("a/person.capnp")
		}, ".", "", 1, found},
		{"folder that Go ignores, with code", func(s shop) {
			s.write("other.capnp", segment)
			s.write("_shared/person.vat.go", "")
			committed(s, "_shared/person.capnp")
			s.breakPerson("_shared/person.capnp")
		}, ".", "", 1, found},
		{"import through a link", func(s shop) {
			s.write("order.capnp", order)
			s.link("common", "third/people")
			committed(s, "third/people/person.capnp")
		}, ".", "", 0, ""},
		{"link as an argument", func(s shop) {
			s.link("common", s.at("third"))
			committed(s, "third/person.capnp")
			s.breakPerson("third/person.capnp")
		}, ".", "common", 1, found},
		{"link out of the repository", func(s shop) {
			s.write("../people/person.capnp", person)
			s.write("order.capnp", order)
			s.link("common", "../people")
			s.commit(".")
		}, ".", "", 0, ""},
		{"embedded file in testdata", func(s shop) {
			s.write("testdata/hello.txt", "hello")
			s.write("testdata/a.capnp", segment+`const hello :Text = embed "hello.txt";`)
			s.commit(".")
		}, ".", "testdata/a.capnp", 0, ""},
		{"strays", func(s shop) {
			s.write(".gitignore", "build/\n*.tmp.capnp\n")
			committed(s, "a/person.capnp")
			s.link("a/.#person.capnp", "somebody.1234")
			for _, name := range []string{"a/._person.capnp", "build/a.capnp", "a/x.tmp.capnp", "web/node_modules/a/a.capnp"} {
				s.write(name, "no schema")
			}
		}, ".", "", 0, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := shop{t, filepath.Join(t.TempDir(), "shop")}
			s.write("go.mod", "module shop\n")
			s.git("init -b main")
			s.commit(".")
			c.prepare(s)
			args := strings.Fields("-against main " + c.args)
			if c.args == "$GIT_DIR" {
				args = []string{"GIT_DIR=" + s.at(".git/worktrees/tree"), "-against", "main"}
			}
			if out, code := vatgen(s.at(c.dir), args...); code != c.code || !strings.Contains(out, c.want) {
				t.Errorf("exit code %d, want %d, and %q in\n%s", code, c.code, c.want, out)
			}
		})
	}
}
