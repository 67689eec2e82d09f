package source

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"

	"golang.org/x/mod/modfile"
)

// A module is a Go module, by the path in its go.mod and its folder.
type module struct {
	path string
	dir  string
}

// moduleOf returns the module that a folder belongs to.
func moduleOf(dir string) (module, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return module{}, err
	}
	dir = rootAbove(dir)
	mod, err := readGoMod(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return module{}, fmt.Errorf("%s is in no Go module: run \"go mod init NAME\" there, or above it", dir)
	}
	if err != nil {
		return module{}, err
	}
	return module{mod.Module.Mod.Path, dir}, nil
}

// rootAbove returns the folder of the module that a file or folder belongs to. It may be a copy without a go.mod.
func rootAbove(path string) string {
	if !isFolder(path) {
		path = filepath.Dir(path)
	}
	for dir := path; ; dir = filepath.Dir(dir) {
		if isFile(filepath.Join(dir, "go.mod")) {
			return dir
		}
		if dir == filepath.Dir(dir) {
			return path
		}
	}
}

// readGoMod reads the file go.mod in a folder.
func readGoMod(dir string) (*modfile.File, error) {
	file := filepath.Join(dir, "go.mod")
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	mod, err := modfile.ParseLax(file, text, nil)
	if err == nil && mod.Module == nil {
		err = fmt.Errorf("%s names no module", file)
	}
	return mod, err
}

// packagePath returns the import path of a folder of the module.
func (m module) packagePath(dir string) string {
	rel, err := filepath.Rel(m.dir, dir)
	if err != nil {
		return m.path
	}
	return path.Join(m.path, filepath.ToSlash(rel))
}

// dependency returns a module that m depends on.
func (m module) dependency(name string) (module, error) {
	dir, err := run(m.dir, exec.Command("go", "list", "-mod=readonly", "-m", "-f", "{{.Dir}}", name))
	if err == nil && dir == "" {
		err = errors.New("it is not downloaded: run \"go mod download\"")
	}
	if err != nil {
		return module{}, fmt.Errorf("the module %s: %w", name, err)
	}
	return module{name, dir}, nil
}
