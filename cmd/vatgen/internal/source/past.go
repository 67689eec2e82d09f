package source

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// A past has the files of an older version.
type past struct {
	name     string
	main     module    // today
	dir      string    // the folder of the main module then
	given    string    // the file or folder that has the files, or "" for a Git revision
	checkout *checkout // nil without Git
}

// findPast returns the version that name stands for: a file, a folder or a Git revision. The schemas are in the folder root.
func findPast(main module, root, name string) (*past, error) {
	top := topOf(root)
	if here, err := os.Getwd(); err == nil && isBelow(topOf(here), root) && isRepository(topOf(here)) { // root may be in a submodule.
		top = topOf(here)
	}
	commit, err := git(top, "rev-parse", "--verify", "--quiet", "--end-of-options", name+"^{commit}")
	_, missing := os.Stat(name)
	switch {
	case err != nil && missing != nil:
		return nil, fmt.Errorf("%q is not a file, directory or Git revision here. A CI job has to fetch a branch first, as in "+
			"\"git fetch --depth=1 origin main\", and then compares with FETCH_HEAD", name)
	case err == nil && missing == nil:
		return nil, fmt.Errorf("%q is in this directory, and a Git revision, too: write ./%s or %s~0", name, name, name)
	case err != nil:
		given, err := filepath.Abs(name)
		return &past{name: name, main: main, given: given, dir: rootAbove(given)}, err
	}
	c, err := checkOut(top, commit, main.dir)
	if err != nil {
		return nil, fmt.Errorf("the schemas of %s: %w", name, err)
	}
	return &past{name: name, main: main, dir: c.then(main.dir), checkout: c}, nil
}

func (p *past) close() {
	if p.checkout != nil {
		p.checkout.close()
	}
}

// pair finds both versions of a file, or of the files in a folder. It adds them to was and is, with their paths today.
func (p *past) pair(file string, was, is map[string]string) error {
	abs, err := filepath.Abs(file)
	if err != nil {
		return err
	}
	older, strays := p.counterpart(abs), []string{p.given}
	if p.checkout != nil {
		if err := p.checkout.checkComplete(abs); err != nil {
			return fmt.Errorf("cannot compare with %s: %w", p.name, err)
		}
		strays = p.checkout.strays
	}
	switch {
	case isFile(abs) && !isFile(older):
		return fmt.Errorf("%s has no %s. If it is new, or had another name, compare its directory", p.name, file)
	case isFile(abs):
		was[older], is[abs] = abs, abs
		return nil
	case !isFolder(abs) && !isFolder(older):
		return fmt.Errorf("%s: no such file or directory", file)
	}
	isStray := func(file string) bool {
		return slices.ContainsFunc(strays, func(stray string) bool { return isBelow(stray, file) && !isBelow(stray, abs) })
	}
	if isFolder(abs) {
		all, err := filesIn(abs, ".capnp", func(dir string) bool { return isIgnored(dir) || isStray(dir) })
		if err != nil {
			return err
		}
		for _, rel := range all {
			if file := filepath.Join(abs, rel); !isStray(file) {
				is[file] = file
			}
		}
	}
	if !isFolder(older) {
		return nil
	}
	all, err := filesIn(older, ".capnp", func(dir string) bool { // Only today's folder shows whether it has generated code.
		rel, _ := filepath.Rel(older, dir)
		return isIgnored(filepath.Join(abs, rel))
	})
	for _, rel := range all {
		was[filepath.Join(older, rel)] = filepath.Join(abs, rel)
	}
	return err
}

// counterpart returns the older version of a file or folder. p.given can be a copy of the module, or of the file or folder itself.
func (p *past) counterpart(abs string) string {
	rel, err := filepath.Rel(p.main.dir, abs)
	switch {
	case p.checkout != nil:
		return p.checkout.then(abs)
	case err != nil:
		return ""
	case !isFolder(p.given):
		return p.given
	}
	if older := filepath.Join(p.given, rel); isFile(abs) && isFile(older) || isFolder(abs) && isFolder(older) {
		return older
	}
	if isFile(abs) {
		return filepath.Join(p.given, filepath.Base(abs))
	}
	return p.given
}

// tree returns the tree of the older version. Other modules are as they are today.
func (p *past) tree(now *tree) *tree {
	older := *now
	older.main = module{now.main.path, p.dir}
	older.folders = slices.Clone(now.folders)
	for i, dir := range older.folders {
		if p.checkout != nil {
			older.folders[i] = cmp.Or(p.checkout.then(dir), dir)
		} else if rel, err := filepath.Rel(p.main.dir, dir); err == nil && filepath.IsLocal(rel) {
			older.folders[i] = filepath.Join(p.dir, rel)
		}
	}
	return &older
}
