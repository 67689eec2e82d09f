package source

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// A verifier finds out whether Go can build the output, together with the files that are in its folders already.
//
// It reads only the packages of schemas. Libraries count as unknown, because a new module has none before "go mod tidy", which in turn
// needs the generated code. go/types reports no errors about the names in such packages.
type verifier struct {
	*Load
	set     *token.FileSet
	parsed  map[string][]*ast.File    // by folder
	checked map[string]*types.Package // by folder; nil while it is being checked
	found   map[string][]string       // the type errors in generated files, by folder
}

// maxShown is the number of type errors that verify reports. Later ones often follow from the first.
const maxShown = 6

// maxNestingCost is the cost beyond which verify doesn't check types: that of a chain of 300 structs, or a tenth of a second.
const maxNestingCost = 1e7

// verify returns an error if Go could not build the output.
func (l *Load) verify() error {
	v := &verifier{l, token.NewFileSet(), map[string][]*ast.File{}, map[string]*types.Package{}, map[string][]string{}}
	folders := map[string]bool{}
	for file := range l.files {
		if filepath.Ext(file) == ".go" {
			folders[filepath.Dir(file)] = true
		}
	}
	isTooNested := l.Request.NestingCost() > maxNestingCost
	for _, dir := range slices.Sorted(maps.Keys(folders)) {
		m, err := moduleOf(dir)
		if err != nil {
			return err
		}
		advice := "Rename one of two clashing declarations, which $Go.name does in a schema. If other generated code is out of date, " +
			"name its schema in the same command, or remove the code"
		if filepath.Base(dir) == CapnpGo {
			advice = withoutCapnpGo
		}
		if err := cmp.Or(v.checkFiles(dir), v.checkImports(dir, m)); err != nil {
			return fmt.Errorf("the code in %s would not build: %w", shortened(dir), err)
		}
		if isTooNested {
			continue
		}
		if v.check(m.packagePath(dir), dir); len(v.found[dir]) > 0 {
			shown := v.found[dir][:min(len(v.found[dir]), maxShown)]
			return fmt.Errorf("the code in %s would not compile:\n%s\n%s", shortened(dir), strings.Join(shown, "\n"), advice)
		}
	}
	return nil
}

// parse returns the files that the package in a folder will have. The generated ones come last, so that clashes are reported there.
func (v *verifier) parse(dir string) []*ast.File {
	if all, ok := v.parsed[dir]; ok {
		return all
	}
	var all []*ast.File
	add := func(file string, text any) {
		if f, _ := parser.ParseFile(v.set, file, text, parser.SkipObjectResolution); f != nil && f.Name.Name != "" && f.Name.Name != "documentation" {
			all = append(all, f)
		}
	}
	for _, file := range goFiles(dir, func(name string) bool { return !isTest(name) }) {
		if _, isReplaced := v.files[file]; !isReplaced && !slices.Contains(v.obsolete, file) {
			add(file, nil)
		}
	}
	for _, file := range slices.Sorted(maps.Keys(v.files)) {
		if filepath.Dir(file) == dir && filepath.Ext(file) == ".go" {
			add(file, v.files[file].text)
		}
	}
	v.parsed[dir] = all
	return all
}

func (v *verifier) fileAt(pos token.Pos) string { return v.set.PositionFor(pos, false).Filename }

// checkFiles checks that the files of a folder form one package.
func (v *verifier) checkFiles(dir string) error {
	files, byName := v.parse(dir), map[string]string{}
	for _, f := range files {
		name, first := filepath.Base(v.fileAt(f.Package)), filepath.Base(v.fileAt(files[0].Package))
		if other := byName[strings.ToLower(name)]; other != "" {
			return fmt.Errorf("the names %s and %s differ only in case: rename a schema", other, name)
		}
		byName[strings.ToLower(name)] = name
		if f.Name.Name != files[0].Name.Name {
			return fmt.Errorf("%s is in package %s, and %s in package %s: move one of them", first, files[0].Name.Name, name, f.Name.Name)
		}
	}
	return nil
}

// checkImports checks that the new files of a folder in the module m may import the packages of other schemas.
func (v *verifier) checkImports(dir string, m module) error {
	from := m.packagePath(dir)
	for _, f := range v.parse(dir) {
		if _, isNew := v.files[v.fileAt(f.Package)]; !isNew {
			continue
		}
		for _, to := range importsOf(f) {
			if v.dirs[to] == "" {
				continue
			}
			if why := v.whyNot(from, m, to); why != "" {
				return fmt.Errorf("it needs the package %s, %s", to, why)
			}
		}
	}
	return nil
}

// whyNot says why the package from, which is in the module m, cannot import the package to. It returns "" if it can.
func (v *verifier) whyNot(from string, m module, to string) string {
	const move = ": move the schema, or write its code into another directory by vatgen -o"
	files, internal := v.parse(v.dirs[to]), strings.LastIndex(to+"/", "/internal/")
	switch {
	case len(files) == 0:
		return "which has no Go files"
	case files[0].Name.Name == "main":
		return "which is a program" + move
	case internal >= 0 && !strings.HasPrefix(from+"/", to[:internal+1]):
		return "which is internal to " + to[:internal] + move
	case strings.Contains(to, "/vendor/"):
		return "which is in a directory called vendor" + move
	}
	if other := v.modules.around(filepath.Join(v.dirs[to], "file")); other != m {
		if _, ok := v.modules.visibleFrom(m)[other.path]; !ok {
			return fmt.Sprintf(`but go.mod does not require the module %s: add it by "go get" or "go work use"`, other.path)
		}
	}
	if chain := v.chain(to, from, m, map[string]bool{}); chain != "" {
		return "which would be an import cycle, because " + chain + move
	}
	return ""
}

// chain returns the imports that lead from one package to another through the module m, or "".
func (v *verifier) chain(from, to string, m module, seen map[string]bool) string {
	if from == to {
		return to
	}
	dir := v.dirs[from]
	if rel, ok := strings.CutPrefix(from+"/", m.path+"/"); ok && dir == "" {
		dir = filepath.Join(m.dir, filepath.FromSlash(rel))
	}
	if dir == "" || seen[from] {
		return ""
	}
	seen[from] = true
	for _, f := range v.parse(dir) {
		for _, next := range importsOf(f) {
			if rest := v.chain(next, to, m, seen); rest != "" {
				return from + " imports " + rest
			}
		}
	}
	return ""
}

func importsOf(f *ast.File) (all []string) {
	for _, spec := range f.Imports {
		importPath, _ := strconv.Unquote(spec.Path.Value)
		all = append(all, importPath)
	}
	return all
}

// Import implements types.Importer.
func (v *verifier) Import(importPath string) (*types.Package, error) {
	if dir := v.dirs[importPath]; dir != "" {
		if p := v.check(importPath, dir); p != nil {
			return p, nil
		}
	}
	name := path.Base(importPath)
	if version.MatchString(name) {
		name = path.Base(path.Dir(importPath))
	}
	return types.NewPackage(importPath, name), errUnknown
}

var errUnknown = errors.New("vatgen does not read this package")

// check type-checks the package in a folder. It ignores errors that concern only handwritten files, which may be in the middle of a change.
func (v *verifier) check(importPath, dir string) *types.Package {
	if p, ok := v.checked[dir]; ok {
		return p
	}
	v.checked[dir] = nil
	var groups [][]types.Error // each an error and its notes, such as "other declaration of X"
	config := types.Config{Importer: v, FakeImportC: true, Error: func(err error) {
		e := err.(types.Error)
		if !strings.HasPrefix(e.Msg, "\t") || len(groups) == 0 {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], e)
	}}
	v.checked[dir], _ = config.Check(importPath, v.set, v.parse(dir), nil)
	for _, group := range groups {
		isGenerated := slices.ContainsFunc(group, func(e types.Error) bool {
			file := v.fileAt(e.Pos)
			return strings.HasSuffix(file, Extension) || v.files[file].text != nil
		})
		if !isGenerated || group[0].Soft || strings.Contains(group[0].Msg, errUnknown.Error()) {
			continue
		}
		for _, e := range group {
			v.found[dir] = append(v.found[dir], fmt.Sprintf("%s:%d: %s", shortened(v.fileAt(e.Pos)), v.set.Position(e.Pos).Line, e.Msg))
		}
	}
	return v.checked[dir]
}
