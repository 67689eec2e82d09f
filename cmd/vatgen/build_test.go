package main

import (
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// A listed is a package as go list describes it.
type listed struct {
	ImportPath, Dir, Name, Export string
	GoFiles                       []string
	Module                        struct{ Main bool }
}

func list(t *testing.T, dir string, args ...string) (all []listed) {
	t.Helper()
	out := runGo(t, dir, append([]string{"list", "-json=ImportPath,Dir,Name,Export,GoFiles,Module"}, args...)...)
	for d := json.NewDecoder(strings.NewReader(out[strings.Index(out, "{"):])); d.More(); {
		all = append(all, listed{})
		if err := d.Decode(&all[len(all)-1]); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// exports has the files with the compiled libraries, by import path.
var exports = map[string]string{}

type importerFunc func(string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// build checks that Go can build all packages of a module, and that it ignores no generated file. The go command chooses the files and
// checks the imports, and go/types does the rest, several times as fast as the compiler. Long tests also run go vet.
func build(t *testing.T, dir string) {
	t.Helper()
	ignored, patterns := generatedFiles(t, dir), []string{"-deps", "./..."}
	for _, file := range ignored {
		patterns = append(patterns, "./"+path.Dir(file)) // It may begin with "_".
	}
	all := list(t, dir, patterns...)
	var missing []string
	for _, p := range all {
		if _, ok := exports[p.ImportPath]; !ok && !p.Module.Main {
			missing = append(missing, p.ImportPath)
		}
	}
	if len(missing) > 0 {
		for _, p := range list(t, dir, append([]string{"-export"}, missing...)...) {
			exports[p.ImportPath] = p.Export
		}
	}
	set, checked := token.NewFileSet(), map[string]*types.Package{}
	libraries := importer.ForCompiler(set, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	config := types.Config{Importer: importerFunc(func(path string) (*types.Package, error) {
		if p := checked[path]; p != nil {
			return p, nil
		}
		return libraries.Import(path)
	})}
	for _, p := range all { // Imports come first.
		if !p.Module.Main {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			file := filepath.Join(p.Dir, name)
			ignored = slices.DeleteFunc(ignored, func(rel string) bool { return strings.HasSuffix(filepath.ToSlash(file), "/"+rel) })
			f, err := parser.ParseFile(set, file, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
		}
		x, err := config.Check(p.ImportPath, set, files, nil)
		if checked[p.ImportPath] = x; err != nil {
			t.Error(err)
		} else if p.Name == "main" && x.Scope().Lookup("main") == nil {
			t.Errorf("%s is a program without a function main", p.ImportPath)
		}
	}
	if len(ignored) > 0 {
		t.Errorf("Go ignores %q", ignored)
	}
	if longtests.Enabled() && !strings.Contains(t.Name(), "Random") {
		runGo(t, dir, "vet", "./...")
	}
}
