package source

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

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
	root := rootAbove(dir)
	mod, err := readGoMod(root)
	if errors.Is(err, fs.ErrNotExist) {
		return module{}, fmt.Errorf("%s is in no Go module: run \"go mod init NAME\" there, or above it", dir)
	}
	if err != nil {
		return module{}, err
	}
	return module{mod.Module.Mod.Path, root}, nil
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

// modules caches what the go command says about modules.
type modules struct {
	visible map[module]map[string]string // the folders of modules by their paths, or "" until dependency has asked

	vendors     map[module]string // see vendorOf
	fromVendor  []string          // the dependencies' folders that are in a vendor directory
	skipsVendor bool
}

func newModules() *modules {
	return &modules{visible: map[module]map[string]string{}, vendors: map[module]string{}}
}

// visibleFrom returns the modules whose packages m can import: itself, the others of its workspace, and all that these require.
func (all *modules) visibleFrom(m module) map[string]string {
	if found, ok := all.visible[m]; ok || m.path == "" {
		return found
	}
	found := map[string]string{m.path: m.dir}
	workspace, _ := run(m.dir, exec.Command("go", "list", "-mod=readonly", "-m", "-f", "{{.Path}} {{.Dir}}")) // Without go, m stands alone.
	for line := range strings.Lines(workspace) {
		if name, dir, ok := strings.Cut(strings.TrimSpace(line), " "); ok && name != m.path {
			found[name] = dir
		}
	}
	for _, dir := range slices.Collect(maps.Values(found)) {
		if mod, err := readGoMod(dir); err == nil {
			for _, r := range mod.Require {
				if _, ok := found[r.Mod.Path]; !ok {
					found[r.Mod.Path] = ""
				}
			}
		}
	}
	all.visible[m] = found
	return found
}

// dependency returns a module that is visible from m.
func (all *modules) dependency(m module, name string) (module, error) {
	visible := all.visibleFrom(m)
	if visible[name] == "" {
		if visible[name] = all.vendored(m, name); visible[name] != "" {
			all.fromVendor = append(all.fromVendor, visible[name])
		}
	}
	if visible[name] == "" {
		dir, err := run(m.dir, exec.Command("go", "list", "-mod=readonly", "-m", "-f", "{{.Dir}}", name))
		if err == nil && dir == "" {
			err = errors.New("it is not downloaded: run \"go mod download\"")
		}
		if err != nil {
			return module{}, fmt.Errorf("the module %s: %w", name, err)
		}
		visible[name] = dir
	}
	return module{name, visible[name]}, nil
}

// around returns the module of a file, or none. A dependency has the path by which it is required: the go.mod of a replacement may have
// another one, and old modules have no go.mod.
func (all *modules) around(file string) module {
	m, _ := moduleOf(filepath.Dir(file))
	for _, visible := range all.visible {
		for name, dir := range visible {
			if dir != "" && isBelow(dir, file) && len(dir) >= len(m.dir) {
				m = module{name, dir}
			}
		}
	}
	return m
}

// ByModule groups schema files by their Go modules. Imports, and files that are in no module, join the first group.
func ByModule(files []string) (groups [][]string) {
	var found []module
	var others []string
	for _, file := range files {
		m, err := moduleOf(filepath.Dir(file))
		if err != nil || isImport(file) {
			others = append(others, file)
			continue
		}
		if !slices.Contains(found, m) {
			found, groups = append(found, m), append(groups, nil)
		}
		i := slices.Index(found, m)
		groups[i] = append(groups[i], file)
	}
	if len(groups) == 0 {
		return [][]string{others}
	}
	groups[0] = append(groups[0], others...)
	return groups
}
