package source

import (
	"errors"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	gomodule "golang.org/x/mod/module"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
)

// buildable returns a name for a Go file that the go command builds on every system. That is name itself, unless it begins with a
// character like "_", or ends in a system or an architecture, as robot_arm.vat.go does.
func buildable(name string) string {
	if !strings.HasSuffix(name, ".go") {
		return name
	}
	if !beginsPlainly(name) {
		name = "schema" + name
	}
	noSystem := build.Context{GOOS: "none", GOARCH: "none", OpenFile: func(string) (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader("package p")), nil
	}}
	if ok, _ := noSystem.MatchFile("", name); !ok {
		name = strings.Replace(name, ".", "_.", 1)
	}
	return name
}

// beginsPlainly reports whether a name begins with a letter or digit. The go command ignores or rejects other names.
func beginsPlainly(name string) bool {
	first := rune(name[0])
	return first >= utf8.RuneSelf || unicode.IsLetter(first) || unicode.IsDigit(first)
}

// checkImportPath returns an error if the go command cannot build a package with this path.
func checkImportPath(importPath string) error {
	if last := path.Base(importPath); !beginsPlainly(last) && last[0] != '_' && last[0] != '.' {
		return errors.New("the name of a package's directory must begin with a letter or a digit")
	}
	return gomodule.CheckImportPath(importPath)
}

// isLibraryName reports whether a package of this name can be built and imported. The go command ignores "documentation".
func isLibraryName(name string) bool {
	return token.IsIdentifier(name) && !slices.Contains([]string{"_", "main", "documentation"}, name)
}

// goFiles returns the Go files of a folder that are built for this system or, if there are none, for another one.
func goFiles(dir string, accept func(name string) bool) (all []string) {
	candidates := slices.DeleteFunc(filesAt(dir, ".go"), func(file string) bool { return !accept(filepath.Base(file)) })
	context := build.Default
	for _, context.GOOS = range []string{context.GOOS, "linux", "darwin", "windows"} {
		for _, file := range candidates {
			if ok, _ := context.MatchFile(dir, filepath.Base(file)); ok {
				all = append(all, file)
			}
		}
		if len(all) > 0 {
			break
		}
	}
	return all
}

func isTest(name string) bool { return strings.HasSuffix(name, "_test.go") }

// handwritten returns what the Go files of a folder that vatgen did not write say about their package. Its name is "" if there are none.
func handwritten(dir string) *model.Package {
	p := &model.Package{Declared: model.Names{}}
	for _, file := range goFiles(dir, func(name string) bool { return !isTest(name) && !strings.HasSuffix(name, Extension) }) {
		f, _ := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments|parser.SkipObjectResolution)
		if f == nil || f.Name.Name == "" || f.Name.Name == "documentation" {
			continue
		}
		p.Name, p.IsDocumented = f.Name.Name, p.IsDocumented || f.Doc != nil
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				p.Declared[n.Name.Name] = p.Declared[n.Name.Name] || n.Recv == nil
			case *ast.TypeSpec:
				p.Declared[n.Name.Name] = true
			case *ast.ValueSpec:
				for _, name := range n.Names {
					p.Declared[name.Name] = true
				}
			default:
				return true
			}
			return false
		})
	}
	return p
}

// testedPackage returns the name of the package that the tests in a folder belong to, or "".
func testedPackage(dir string) string {
	for _, file := range goFiles(dir, isTest) {
		if f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.PackageClauseOnly); err == nil {
			return strings.TrimSuffix(f.Name.Name, "_test")
		}
	}
	return ""
}
