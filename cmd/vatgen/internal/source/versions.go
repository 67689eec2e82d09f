package source

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/types"
)

// A Version has schema files as they are today, or as they were in an older version.
type Version struct {
	Schemas map[string]*Schema // by their paths today, relative to the current folder
	name    string             // appears in errors; "" for today's version
	*tree
	paths map[string]string // the paths today of files that have moved, such as a copy that somebody has kept
	today string            // the folder of the main module today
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
	if !isFolder(root) {
		root = filepath.Dir(root)
	}
	main, err := moduleOf(root)
	if err != nil { // Programs in other languages have schemas without a Go module.
		main = module{dir: topOf(root)}
	}
	p, err := findPast(main, older)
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
	t, err := newTree(main, o.Imports)
	if err != nil {
		return nil, nil, err
	}
	now = &Version{Schemas: map[string]*Schema{}, tree: t, paths: is, today: main.dir}
	before = &Version{Schemas: map[string]*Schema{}, tree: p.tree(t), paths: was, today: main.dir, name: older}
	for _, v := range []*Version{now, before} {
		for _, file := range slices.Sorted(maps.Keys(v.paths)) {
			if err := v.read(file); err != nil {
				if v == before {
					err = fmt.Errorf("the older version, %s: %w", older, err)
				}
				return nil, nil, err
			}
		}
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

// read reads a file, and its imports from the same module.
func (v *Version) read(file string) error {
	path := v.path(file)
	if v.Schemas[path] != nil {
		return nil
	}
	req, err := v.compile(file) // One at a time: copies of a schema have the same ids.
	if err == nil {
		v.Schemas[path] = &Schema{Text: textOf(file)}
		v.Schemas[path].Request, err = model.Read(req, v.packages())
	}
	switch {
	case err != nil && v.name != "":
		return fmt.Errorf("%s does not compile: %s", v.name, strings.ReplaceAll(err.Error(), v.main.dir+string(filepath.Separator), ""))
	case err != nil:
		return err
	}
	for _, f := range v.Schemas[path].Request.Files {
		found, _ := v.fileOf(v.Schemas[path].Request.Node(f.ID).Node)
		switch {
		case found == file:
			v.Schemas[path].Nodes = f.Nodes
		case !v.isForeign(found):
			if err := v.read(found); err != nil {
				return err
			}
		}
	}
	return nil
}

// path returns the path that a file has today.
func (v *Version) path(file string) string {
	path := v.paths[file]
	if path == "" {
		path = file
		if rel, err := filepath.Rel(v.main.dir, file); err == nil {
			path = filepath.Join(v.today, rel)
		}
	}
	return shortened(path)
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

// shortened returns a path relative to the current folder.
func shortened(path string) string {
	if dir, err := os.Getwd(); err == nil {
		if rel, err := filepath.Rel(dir, path); err == nil {
			return rel
		}
	}
	return path
}

// schemasIn returns the schema files in a folder, as paths relative to it.
func schemasIn(dir string) (all []string, err error) {
	err = filepath.WalkDir(dir, func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && file != dir && isApart(file):
			return fs.SkipDir
		case !d.IsDir() && strings.HasSuffix(file, ".capnp"):
			rel, err := filepath.Rel(dir, file)
			all = append(all, rel)
			return err
		}
		return nil
	})
	return all, err
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
}
