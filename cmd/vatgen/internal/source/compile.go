package source

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/compiler"
	"github.com/vatwork/vatwork/internal/schema/types"
)

// A tree says where the schemas of a module find their imports.
type tree struct {
	main     module
	today    module            // main, also in the tree of an older version
	folders  []string          // those of -I, and then that of main
	flags    string            // -I, as the user gave it
	paths    map[uint64]string // the files of the last compilation, by their ids
	required map[string]module // the modules that schemas were imported from, by their paths
}

func newTree(main module, folders []string) (*tree, error) {
	t := &tree{main: main, today: main, required: map[string]module{}}
	for _, dir := range folders {
		abs, err := filepath.Abs(dir)
		if err != nil {
			return nil, err
		}
		if !isFolder(abs) {
			return nil, fmt.Errorf("-I %s: there is no such folder", dir)
		}
		t.folders, t.flags = append(t.folders, abs), t.flags+"-I "+dir+" "
	}
	t.folders = append(t.folders, main.dir)
	return t, nil
}

func (t *tree) compile(files ...string) (schema.CodeGeneratorRequest, error) {
	result, err := compiler.Config{Imports: t.folders, Prefixes: t.folders, Locate: t.inRequiredModule}.Compile(files...)
	if err != nil {
		return schema.CodeGeneratorRequest{}, err
	}
	t.paths = result.Paths
	return result.Request, nil
}

var errNotFound = errors.New(`there is no such file. If it exists, name the folder in which its path begins, as in "vatgen -I FOLDER". ` +
	`If another module has it, add that by "go get"`)

// inRequiredModule returns the file for an import such as "/github.com/owner/module/folder/file.capnp".
func (t *tree) inRequiredModule(path string) (string, error) {
	if t.today.path == "" {
		return "", errNotFound
	}
	mod, err := readGoMod(t.today.dir)
	if err != nil {
		return "", err
	}
	name := ""
	for _, r := range mod.Require { // A module can be in the folder of another one.
		if strings.HasPrefix(path, "/"+r.Mod.Path+"/") && len(r.Mod.Path) > len(name) {
			name = r.Mod.Path
		}
	}
	if name == "" {
		return "", errNotFound
	}
	m, ok := t.required[name]
	if !ok {
		if m, err = t.today.dependency(name); err != nil {
			return "", err
		}
		t.required[name] = m
	}
	return filepath.Join(m.dir, filepath.FromSlash(path[len(name)+1:])), nil
}

// locate returns the file for the path of an import. That of a standard file is the same path.
func (t *tree) locate(path string) (string, error) {
	req, err := t.compile(path)
	if err != nil {
		return "", err
	}
	if file := t.paths[types.Must(req.RequestedFiles()).At(0).Id()]; file != "" {
		return file, nil
	}
	return path, nil
}

// fileOf returns the path of the schema file that n stands for, and its module, if it has one.
func (t *tree) fileOf(n schema.Node) (file string, m module) {
	switch file = t.paths[n.Id()]; {
	case file == "":
		return "/" + types.Must(n.DisplayName()), module{}
	case !t.isForeign(file) && rootAbove(file) == t.main.dir:
		return file, t.main
	}
	m, _ = moduleOf(filepath.Dir(file))
	return file, m
}

// isForeign reports whether a file is in another module.
func (t *tree) isForeign(file string) bool {
	rel, err := filepath.Rel(t.main.dir, file)
	return err != nil || strings.HasPrefix(rel, "..")
}
