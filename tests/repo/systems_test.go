package repo

import (
	"encoding/json"
	"errors"
	"flag"
	"go/ast"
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

var systems = flag.Bool("systems", false, "check the types of all packages for other operating systems")

// TestOtherSystems checks the types of all packages and tests, as the compiler does for other systems. It reads only
// the declarations of other modules. So it takes seconds, where go vet takes minutes to compile them all.
func TestOtherSystems(t *testing.T) {
	if !*systems {
		t.Skip("it runs with -systems")
	}
	for _, system := range []string{"windows", "darwin", "freebsd"} {
		t.Run(system, func(t *testing.T) { checkSource(t, token.NewFileSet(), system, []string{"./..."}, func(typed) {}) })
	}
}

// A listed is a package as go list prints it.
type listed struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	Module          *struct{ Path, GoVersion string }
	Error           *struct{ Err string }
}

// checked has the packages that have been checked, by their paths in go list.
type checked map[string]*types.Package

// within imports packages for a package that go list has described.
type within struct {
	checked
	names map[string]string // from the paths in its files to those in go list, where these differ
}

func (w within) Import(path string) (*types.Package, error) {
	if other, ok := w.names[path]; ok {
		path = other
	}
	if p := w.checked[path]; p != nil {
		return p, nil
	}
	return nil, errors.New("go list did not list it before")
}

// A typed is the source of a package whose types have been checked.
type typed struct {
	files []*ast.File
	uses  map[*ast.Ident]types.Object
}

// checkSource checks the types of the packages that match the patterns, with their tests and dependencies, as they are on a
// system. It calls visit for each, dependencies first. Only our own have the uses of their identifiers.
func checkSource(t *testing.T, set *token.FileSet, system string, patterns []string, visit func(typed)) {
	list := exec.Command("go", "list", "-deps", "-test", "-json=ImportPath,Dir,GoFiles,ImportMap,Module,Error")
	list.Args = append(list.Args, patterns...)
	list.Dir, list.Stderr = repository(t), os.Stderr
	list.Env = append(os.Environ(), "GOOS="+system, "GOARCH=amd64", "CGO_ENABLED=0")
	out, err := list.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := list.Start(); err != nil {
		t.Fatal(err)
	}
	all := checked{"unsafe": types.Unsafe}
	for packages := json.NewDecoder(out); ; { // Each package comes after its imports.
		var p listed
		if err := packages.Decode(&p); err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		if p.Error != nil {
			t.Errorf("%s: %s", p.ImportPath, p.Error.Err)
		}
		if p.ImportPath != "unsafe" && !strings.HasSuffix(p.ImportPath, ".test") {
			visit(checkTypes(t, set, all, p))
		}
	}
	if err := list.Wait(); err != nil {
		t.Fatal(err)
	}
}

// checkTypes checks p, and adds it to all.
func checkTypes(t *testing.T, set *token.FileSet, all checked, p listed) typed {
	ours := p.Module != nil && strings.HasPrefix(p.Module.Path+"/", module+"/")
	var files []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(set, filepath.Join(p.Dir, name), nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	cfg := types.Config{
		Importer: within{all, p.ImportMap}, IgnoreFuncBodies: !ours, FakeImportC: true, Sizes: types.SizesFor("gc", "amd64"),
		Error: func(err error) {
			if ours {
				t.Error(err)
			}
		},
	}
	var info types.Info
	if ours {
		info.Uses = map[*ast.Ident]types.Object{}
	}
	path, _, _ := strings.Cut(p.ImportPath, " ")              // "path [path.test]" is the package with its tests.
	all[p.ImportPath], _ = cfg.Check(path, set, files, &info) // Error has reported it.
	return typed{files, info.Uses}
}
