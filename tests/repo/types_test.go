package repo

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A typeChecker type-checks packages of this module against the export data of their imports.
type typeChecker struct {
	set      *token.FileSet
	importer types.Importer
	sources  map[string][]string // the non-test files of each package, by its directory in the repository
}

// newTypeChecker returns a checker for the packages that match the patterns, and for those that they import.
func newTypeChecker(t *testing.T, patterns ...string) *typeChecker {
	t.Helper()
	format := "{{.ImportPath}}\t{{.Export}}\t{{join .GoFiles \" \"}}"
	list := exec.Command("go", append([]string{"list", "-export", "-deps", "-f", format}, patterns...)...)
	list.Dir, list.Stderr = repository(t), t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	c, exports := &typeChecker{set: token.NewFileSet(), sources: map[string][]string{}}, map[string]string{}
	for line := range strings.Lines(string(out)) {
		fields := strings.Split(line, "\t")
		exports[fields[0]] = fields[1]
		if dir, isOurs := strings.CutPrefix(fields[0], module); isOurs {
			c.sources[strings.TrimPrefix(dir, "/")] = strings.Fields(fields[2])
		}
	}
	c.importer = importer.ForCompiler(c.set, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	return c
}

// check returns the files of the package in dir by their names, and their types.
func (c *typeChecker) check(t *testing.T, dir string) (map[string]*ast.File, *types.Info) {
	t.Helper()
	var all []*ast.File
	byName := map[string]*ast.File{}
	for _, name := range c.sources[dir] {
		f, err := parser.ParseFile(c.set, filepath.Join(repository(t), dir, name), nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		all, byName[name] = append(all, f), f
	}
	config := types.Config{Importer: c.importer}
	info := &types.Info{
		Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}, Types: map[ast.Expr]types.TypeAndValue{},
	}
	if _, err := config.Check(dir, c.set, all, info); err != nil {
		t.Fatal(err)
	}
	return byName, info
}
