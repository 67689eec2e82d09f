package source

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/compiler"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// A tree says where the schemas of a module find their imports.
type tree struct {
	main    module
	today   module            // main, also in the tree of an older version
	folders []string          // those of -I, and then that of main
	flags   string            // -I, as the user gave it
	paths   map[uint64]string // the files of the last compilation, by their ids
	modules *modules
}

func newTree(main module, folders []string) (*tree, error) {
	t := &tree{main: main, today: main, modules: newModules()}
	for _, dir := range folders {
		abs, err := filepath.Abs(dir)
		if err != nil {
			return nil, err
		}
		if !isFolder(abs) {
			return nil, fmt.Errorf("-I %s: there is no such directory", dir)
		}
		t.folders, t.flags = append(t.folders, abs), t.flags+"-I "+dir+" "
	}
	t.folders = append(t.folders, main.dir)
	return t, nil
}

func (t *tree) compile(files ...string) (schema.CodeGeneratorRequest, error) {
	cfg := compiler.Config{Imports: t.folders, Prefixes: t.folders, Locate: t.inRequiredModule}
	result, err := cfg.Compile(files...)
	if withVendor := t.modules; err != nil && len(withVendor.fromVendor) > 0 {
		// Go vendors only the packages that are imported already, so try the whole modules.
		t.modules = newModules()
		t.modules.skipsVendor = true
		var errWhole error
		if result, errWhole = cfg.Compile(files...); errWhole == nil {
			err = nil
		} else if t.modules = withVendor; errWhole.Error() != err.Error() {
			err = fmt.Errorf("%w\nIf a schema is missing from the vendor directory, run \"go mod download\", vatgen, and then \"go mod vendor\"", err)
		}
	}
	if err != nil {
		return schema.CodeGeneratorRequest{}, err
	}
	t.paths = result.Paths
	return result.Request, nil
}

var errNotFound = errors.New(`there is no such file. If it exists, name the directory in which its path begins, as in "vatgen -I DIR". ` +
	`If another module has it, add that by "go get"`)

// inRequiredModule returns the file for an import such as "/github.com/owner/module/folder/file.capnp".
func (t *tree) inRequiredModule(path string) (string, error) {
	name := ""
	for visible := range t.modules.visibleFrom(t.today) { // A module can be in the folder of another one.
		if strings.HasPrefix(path, "/"+visible+"/") && len(visible) > len(name) {
			name = visible
		}
	}
	if name == "" {
		return "", errNotFound
	}
	m, err := t.modules.dependency(t.today, name)
	if name == t.main.path {
		m = t.main
	}
	return filepath.Join(m.dir, filepath.FromSlash(path[len(name)+1:])), err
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
	return file, t.modules.around(file)
}

// isForeign reports whether a file is outside of the main module's folder, or vendored.
func (t *tree) isForeign(file string) bool {
	return !isBelow(t.main.dir, file) || t.modules.isVendored(file)
}
