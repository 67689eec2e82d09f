package source

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A past has the files of an older version.
type past struct {
	name   string
	main   module // today
	dir    string // the folder of the main module then
	given  string // the file or folder that has the files, or "" for a Git revision
	folder string // a temporary folder, or ""
}

// findPast returns the version that name stands for: a file, a folder or a Git revision.
func findPast(main module, name string) (*past, error) {
	commit, err := git(main.dir, "rev-parse", "--verify", "--quiet", "--end-of-options", name+"^{commit}")
	_, missing := os.Stat(name)
	switch {
	case err != nil && missing != nil:
		return nil, fmt.Errorf("%q is no file, folder or Git revision here. A CI job has to fetch a branch first, as in "+
			"\"git fetch --depth=1 origin main\", and then compares with FETCH_HEAD", name)
	case err == nil && missing == nil:
		return nil, fmt.Errorf("%q is in this folder, and a Git revision, too: write ./%s or %s~0", name, name, name)
	case err != nil:
		given, err := filepath.Abs(name)
		return &past{name: name, main: main, given: given, dir: rootAbove(given)}, err
	}
	inRepository, err := git(main.dir, "rev-parse", "--show-prefix")
	if err != nil {
		return nil, err
	}
	p := &past{name: name, main: main}
	if p.folder, err = os.MkdirTemp("", "vatgen"); err != nil {
		return nil, err
	}
	p.dir = filepath.Join(p.folder, "files", filepath.FromSlash(inRepository))
	if err := errors.Join(os.MkdirAll(p.dir, 0o777), checkOut(topOf(main.dir), commit, p.folder)); err != nil {
		p.close()
		return nil, fmt.Errorf("the schemas of %s: %w", name, err)
	}
	return p, nil
}

func (p *past) close() {
	if p.folder != "" {
		_ = os.RemoveAll(p.folder)
	}
}

// checkOut writes the schemas of a commit, and the files that they embed, into the folder to/files.
func checkOut(repository, commit, to string) error {
	files := filepath.Join(to, "files")
	withIndex := func(input string, args ...string) (string, error) {
		cmd := exec.Command("git", args...)
		cmd.Env = append(os.Environ(), "GIT_INDEX_FILE="+filepath.Join(to, "index")) // The index of the user stays as it is.
		cmd.Stdin = strings.NewReader(input)
		return run(repository, cmd)
	}
	write := func(patterns ...string) error {
		found, err := withIndex("", append([]string{"ls-files", "-z", "--"}, patterns...)...)
		if err == nil {
			_, err = withIndex(found, "checkout-index", "-f", "-z", "--stdin", "--prefix="+filepath.ToSlash(files)+"/")
		}
		return err
	}
	if _, err := withIndex("", "read-tree", commit); err != nil {
		return err
	}
	if err := write("*.capnp", "*go.mod"); err != nil {
		return err
	}
	schemas, err := filesIn(files, ".capnp")
	if err != nil {
		return err
	}
	var patterns []string
	for _, file := range schemas {
		for _, match := range embedded.FindAllSubmatch(textOf(filepath.Join(files, file)), -1) {
			patterns = append(patterns, "*"+path.Base(string(match[1])))
		}
	}
	if len(patterns) == 0 { // Without patterns, Git lists all files.
		return nil
	}
	return write(patterns...)
}

// embedded matches the files that a schema embeds in constants.
var embedded = regexp.MustCompile(`\bembed\s+"([^"]+)"`)

// pair finds both versions of a file, or of the files in a folder. It adds them to was and is, with their paths today.
func (p *past) pair(file string, was, is map[string]string) error {
	abs, err := filepath.Abs(file)
	if err != nil {
		return err
	}
	older := p.counterpart(abs)
	switch {
	case isFile(abs) && !isFile(older):
		return fmt.Errorf("%s has no %s. If it is new, or had another name, compare its folder", p.name, file)
	case isFile(abs):
		was[older], is[abs] = abs, abs
		return nil
	case !isFolder(abs) && !isFolder(older):
		return fmt.Errorf("%s: no such file or folder", file)
	}
	for dir, paths := range map[string]map[string]string{older: was, abs: is} {
		if !isFolder(dir) {
			continue
		}
		all, err := filesIn(dir, ".capnp")
		if err != nil {
			return err
		}
		for _, rel := range all {
			paths[filepath.Join(dir, rel)] = filepath.Join(abs, rel)
		}
	}
	if len(is) == 0 && len(was) == 0 || len(was) == 0 && p.given != "" {
		return fmt.Errorf("%s and %s have no schemas to compare", p.name, file)
	}
	return nil
}

// counterpart returns the older version of a file or folder. p.given can be a copy of the module, or of the file or folder itself.
func (p *past) counterpart(abs string) string {
	rel, err := filepath.Rel(p.main.dir, abs)
	switch {
	case err != nil:
		return ""
	case p.given == "":
		return filepath.Join(p.dir, rel)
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
		if rel, err := filepath.Rel(p.main.dir, dir); err == nil && filepath.IsLocal(rel) {
			older.folders[i] = filepath.Join(p.dir, rel)
		}
	}
	return &older
}

// topOf returns the folder of the Git repository around a folder, or that folder itself.
func topOf(dir string) string {
	if top, err := git(dir, "rev-parse", "--show-toplevel"); err == nil && top != "" {
		return filepath.FromSlash(top)
	}
	return dir
}

func git(dir string, args ...string) (string, error) { return run(dir, exec.Command("git", args...)) }
