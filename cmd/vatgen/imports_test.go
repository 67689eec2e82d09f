package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

const segment = "@0xb329c2347609f1d2;\nstruct Segment { number @0 :UInt32; }\n"

// TestImportFolders imports schemas by paths that begin in a folder of -I.
func TestImportFolders(t *testing.T) {
	const cell = "@0xb329c2347609f1d1;\nstruct Cell { segments @0 :List(import \"/brain/segment.capnp\".Segment); }\n"
	other := strings.NewReplacer("f1d2", "f1d3", "Segment", "Other").Replace(segment)
	for _, c := range []struct {
		name, dir string // dir is the current folder
		args      string
		files     map[string]string
		written   string // separated by spaces
	}{
		{"in the same module", ".", "-I src src/brain/cell.capnp", map[string]string{"src/brain/cell.capnp": cell, "src/brain/segment.capnp": segment},
			"src/brain/cell.vat.go src/brain/segment.vat.go"},
		{"in a folder around the module", "api", "-I ../.. cell.capnp", map[string]string{"api/cell.capnp": strings.Replace(cell, "/brain", "/brain/api", 1),
			"api/segment.capnp": segment}, "api/cell.vat.go api/segment.vat.go"},
		{"another file has the same path in the module", ".", "-I src src/cell.capnp", map[string]string{"src/cell.capnp": cell, "src/brain/segment.capnp": segment,
			"brain/segment.capnp": other}, "src/brain/segment.vat.go src/cell.vat.go"},
		{"another file has the same path in the folder", ".", "-I src brain/segment.capnp", map[string]string{"src/brain/segment.capnp": other,
			"brain/segment.capnp": segment}, "brain/segment.vat.go"},
	} {
		t.Run(c.name, func(t *testing.T) {
			around := filepath.Join(t.TempDir(), "brain")
			if err := os.Rename(newModule(t, c.files), around); err != nil {
				t.Fatal(err)
			}
			t.Chdir(filepath.Join(around, c.dir))
			if err := run(strings.Fields(c.args)); err != nil {
				t.Fatal(err)
			}
			build(t, around)
			if got := generated(t, around); got != c.written {
				t.Errorf("wrote %s, want %s", got, c.written)
			}
		})
	}
}

// TestFoldersOfOthers writes code for schemas that belong to no Go module, and for one of another module.
func TestFoldersOfOthers(t *testing.T) {
	longtests.Extra(t)
	dir := newModule(t, map[string]string{"a/a.capnp": "@0xb329c2347609f1d5;\nstruct A { s @0 :import \"/brain/segment.capnp\".Segment; }\n"})
	others := t.TempDir()
	writeFiles(t, others, map[string]string{"brain/segment.capnp": segment})
	t.Chdir(dir)
	for _, c := range []struct{ args, want string }{
		{others + "/brain/segment.capnp", "vatgen -I"},
		{"-I " + others + " a/a.capnp", "vatgen -I " + others + " -o DIR /brain/segment.capnp"},
		{"/github.com/owner/module/a.capnp", "go get"},
		{"-I " + others + " -o segments /brain/segment.capnp", ""},
		{"-I " + others + " a/a.capnp", ""},
		{"-o greeting /github.com/vatwork/vatwork/examples/hello/greeting/greeting.capnp", ""},
	} {
		err := run(strings.Fields(c.args))
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("vatgen %s: %v, want %q", c.args, err, c.want)
		}
	}
	writeFiles(t, dir, map[string]string{"segments/segment.vat.go": strings.Replace(read(t, "segments/segment.vat.go"), "\npackage segments\n", "\npackage parts\n", 1)})
	if err := run([]string{"-I", others, "a/a.capnp"}); err != nil { // The package may have any name.
		t.Error(err)
	}
	build(t, dir)
	if got, want := generated(t, dir), "a/a.vat.go greeting/greeting.vat.go segments/segment.vat.go"; got != want {
		t.Errorf("wrote %s, want %s", got, want)
	}
}

// generated returns the paths of the generated files in a folder.
func generated(t *testing.T, dir string) string { return strings.Join(generatedFiles(t, dir), " ") }

func generatedFiles(t *testing.T, dir string) (all []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(file string, _ os.DirEntry, err error) error {
		if rel, _ := filepath.Rel(dir, file); strings.HasSuffix(file, ".vat.go") || strings.HasSuffix(file, ".capnp.go") {
			all = append(all, filepath.ToSlash(rel))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// TestOtherLanguages reads a schema with the annotations of other languages.
func TestOtherLanguages(t *testing.T) {
	dir := newModule(t, map[string]string{"a/a.capnp": `@0xb329c2347609f1d4;
using Java = import "/capnp/java.capnp";
$Java.package("com.example");
$Java.outerClassname("Parts");
$import "/go.capnp".package("const"); # a keyword of Go
$import "/rust.capnp".parentModule("parts");
$import "/capnp/c++.capnp".namespace("parts");
struct Part { name @0 :Text; }
`})
	if err := run([]string{filepath.Join(dir, "a/a.capnp")}); err != nil {
		t.Fatal(err)
	}
	build(t, dir)
}

// TestCodeOfOthersIsInternal uses a schema of another module whose only code is in an internal package there.
func TestCodeOfOthersIsInternal(t *testing.T) {
	const names = "/github.com/vatwork/vatwork/internal/api/directoryapi/names.capnp"
	dir := newModule(t, map[string]string{"a/a.capnp": "@0xb329c2347609f1d6;\nstruct A { entry @0 :import \"" + names + "\".Entry; }\n"})
	t.Chdir(dir)
	if err := run([]string{"a/a.capnp"}); err == nil || !strings.Contains(err.Error(), "vatgen -o DIR "+names) {
		t.Errorf("vatgen a/a.capnp: %v, want how to write the missing code", err)
	}
	for _, args := range []string{"-o names " + names, "a/a.capnp"} {
		if err := run(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
	}
	build(t, dir)
}
