package source

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// A Version has schema files as they are today, or as they were in an older version.
type Version struct {
	Schemas map[string]*Schema // by their paths today, relative to the current folder
	*tree
	given map[string]string // the files to read, with their paths today: they may be copies that somebody has kept
}

// A Schema is a schema file of a version.
type Schema struct {
	Text    []byte
	Request *model.Request
	Nodes   []*model.Node
}

// Versions reads schema files, all schemas in folders, and their imports from the same module. It also reads them in an older version,
// which is a file, a folder or a Git revision.
func Versions(files []string, older string, o Options) (before, now *Version, err error) {
	root, err := filepath.Abs(files[0])
	if err != nil {
		return nil, nil, err
	}
	for !isFolder(root) { // It may have been removed.
		root = filepath.Dir(root)
	}
	main, err := moduleOf(root)
	if err != nil { // Programs in other languages have schemas without a Go module.
		main = module{dir: topOf(root)}
	}
	p, err := findPast(main, root, older)
	if err != nil {
		return nil, nil, err
	}
	defer p.close()
	was, is := map[string]string{}, map[string]string{} // each with the paths today
	for _, file := range files {
		if err := p.pair(file, was, is); err != nil {
			return nil, nil, err
		}
	}
	if len(was) == 0 {
		return nil, nil, fmt.Errorf("nothing was compared: %s has no schemas in %s", older, strings.Join(files, ", "))
	}
	t, err := newTree(main, o.Imports)
	if err != nil {
		return nil, nil, err
	}
	now = &Version{Schemas: map[string]*Schema{}, tree: t, given: is}
	before = &Version{Schemas: map[string]*Schema{}, tree: p.tree(t), given: was}
	if err := now.read(slices.Sorted(maps.Keys(is))...); err != nil {
		return nil, nil, err
	}
	if err := before.read(slices.Sorted(maps.Keys(was))...); err != nil {
		return nil, nil, fmt.Errorf("the older version %s does not compile: %s", older, strings.ReplaceAll(err.Error(), p.dir+string(filepath.Separator), ""))
	}
	for file := range before.Schemas { // The file of a removed import may still exist.
		if abs, err := filepath.Abs(file); err == nil && isFile(abs) {
			if err := now.read(abs); err != nil {
				return nil, nil, err
			}
		}
	}
	return before, now, nil
}

// read reads files, and their imports from the same module.
func (v *Version) read(files ...string) error {
	for _, file := range files {
		if v.Schemas[v.path(file)] != nil {
			continue
		}
		req, err := v.compileInModule(file) // One at a time: copies of a schema have the same ids.
		if err != nil {
			return err
		}
		s := &Schema{Text: textOf(file)}
		if s.Request, err = model.Read(req, v.packages()); err != nil {
			return err
		}
		v.Schemas[v.path(file)] = s
		var imports []string
		for _, f := range s.Request.Files {
			if found, _ := v.fileOf(s.Request.Node(f.ID).Node); found == file {
				s.Nodes = f.Nodes
			} else if !v.isForeign(found) {
				imports = append(imports, found)
			}
		}
		if err := v.read(imports...); err != nil {
			return err
		}
	}
	return nil
}

// compileInModule compiles a file that may belong to another module than main: its imports begin at the folder of its own go.mod.
func (v *Version) compileInModule(file string) (schema.CodeGeneratorRequest, error) {
	t := *v.tree
	if m, err := moduleOf(filepath.Dir(file)); err == nil && m.dir != v.main.dir {
		t.main, t.folders = m, slices.Insert(slices.Clone(t.folders), len(t.folders)-1, m.dir)
		if today, err := moduleOf(filepath.Dir(v.path(file))); err == nil {
			t.today = today
		}
	}
	req, err := t.compile(file)
	v.paths = t.paths
	return req, err
}

// path returns the path that a file has today.
func (v *Version) path(file string) string {
	if path := v.given[file]; path != "" {
		file = path
	} else if rel, err := filepath.Rel(v.main.dir, file); err == nil {
		file = filepath.Join(v.today.dir, rel)
	}
	return shortened(file)
}

// packages returns a package for each folder of schemas, so that their types have the same names as in generated code.
func (v *Version) packages() func(schema.Node) (*model.Package, error) {
	known := map[string]*model.Package{}
	return func(n schema.Node) (*model.Package, error) {
		folder := filepath.Dir(types.Must(n.DisplayName()))
		if file, _ := v.fileOf(n); !v.isForeign(file) {
			folder = filepath.Dir(v.path(file))
		}
		if known[folder] == nil {
			known[folder] = &model.Package{Path: folder, Problem: "no code is written"}
		}
		return known[folder], nil
	}
}
