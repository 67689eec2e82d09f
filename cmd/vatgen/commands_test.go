package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// command returns what a command prints, or its error.
func command(args, input string) string {
	var out bytes.Buffer
	words := strings.Fields(args)
	if err := commands[words[0]](words[1:], strings.NewReader(input), &out); err != nil {
		return err.Error()
	}
	return out.String()
}

// TestPlugins runs capnpc-go, by its name and by its path, on a schema with a new id.
func TestPlugins(t *testing.T) {
	dir := newModule(t, map[string]string{"out/empty": "", "schemas/a.capnp": command("id", "") +
		`using Go = import "/go.capnp"; $Go.package("a"); $Go.import("example.com/user/a"); struct Thing {}`})
	runGo(t, dir, "build", "-ldflags=-s", "-o", "bin/", "capnproto.org/go/capnp/v3/capnpc-go")
	t.Chdir(dir)
	t.Setenv("PATH", filepath.Join(dir, "bin"))
	for args, file := range map[string]string{
		"compile -ogo schemas/a.capnp":                                      "schemas/a.capnp.go",
		"compile -o bin/capnpc-go:out --src-prefix=schemas schemas/a.capnp": "out/a.capnp.go",
	} {
		if out := command(args, ""); out != "" || !strings.Contains(read(t, file), "type Thing ") {
			t.Errorf("vatgen %s: %s", args, out)
		}
	}
	for args, want := range map[string]string{
		"compile -o- schemas/a.capnp":           "schemas/a.capnp:Thing",
		"compile -o cobol schemas/a.capnp":      "capnpc-cobol is not in PATH",
		"compile -o go:missing schemas/a.capnp": "there is no directory missing",
		"compile schemas/a.capnp":               "which plugin?",
	} {
		if out := command(args, ""); !strings.Contains(out, want) {
			t.Errorf("vatgen %s: %q, want %q", args, out, want)
		}
	}
}

func TestFmt(t *testing.T) {
	const untidy, tidy, broken = "struct A{\na@0:Text;\n}", "struct A {\n  a @0 :Text;\n}\n", "struct  A{"
	t.Chdir(t.TempDir())
	writeFiles(t, ".", map[string]string{"good/a.capnp": untidy, "good/b.capnp": tidy, "good/c.txt": untidy, "bad/a.capnp": broken, "bad/b.capnp": untidy})
	before, _ := os.Stat("good/a.capnp")
	for _, c := range [][2]string{{"fmt", tidy}, {"fmt good/a.capnp", tidy}, {"fmt -l good", filepath.FromSlash("good/a.capnp\n")}, {"fmt -w good", ""},
		{"fmt -l good", ""}} {
		if out := command(c[0], untidy); out != c[1] {
			t.Errorf("vatgen %s: %q, want %q", c[0], out, c[1])
		}
	}
	if out := command("fmt -w bad", ""); !strings.Contains(out, "a.capnp:1:10: ") {
		t.Errorf("got %q, want the place of the error", out)
	}
	for file, want := range map[string]string{"good/a.capnp": tidy, "good/c.txt": untidy, "bad/a.capnp": broken, "bad/b.capnp": tidy} {
		if info, _ := os.Stat(file); read(t, file) != want || info.Mode() != before.Mode() {
			t.Errorf("%s has the mode %v and %q, want %v and %q", file, info.Mode(), read(t, file), before.Mode(), want)
		}
	}
}

func TestVersion(t *testing.T) {
	if out, code := vatgen(t.TempDir(), "--version"); code != 0 || !strings.HasPrefix(out, "vatgen version ") {
		t.Errorf("vatgen --version: exit code %d: %s", code, out)
	}
}
