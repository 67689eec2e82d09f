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

// A checkout is a temporary copy of the schemas in a Git revision, including those of its submodules.
type checkout struct {
	root       string           // the folder that the copy stands for: the work tree, or the Go module around it
	temporary  string           // holds the copy
	incomplete map[string]error // the submodules that could not be copied, by their folders today
	strays     []string         // today's files and folders that are no part of the repository: ignored ones, and other work trees
}

// checkOut copies the schemas of a commit. top is the folder of the work tree. If the folder of the module is above that, its other
// schemas are copied as they are today.
func checkOut(top, commit, moduleDir string) (c *checkout, err error) {
	c = &checkout{root: top, incomplete: map[string]error{}}
	if c.temporary, err = os.MkdirTemp("", "vatgen"); err != nil {
		return nil, err
	}
	if moduleDir != top && isBelow(moduleDir, top) {
		c.root = moduleDir
		others, _ := filesIn(moduleDir, ".capnp", func(dir string) bool { return dir == top })
		for _, rel := range others {
			file := filepath.Join(moduleDir, rel)
			err = errors.Join(err, os.MkdirAll(filepath.Dir(c.then(file)), 0o777), os.WriteFile(c.then(file), textOf(file), 0o666))
		}
	}
	if err := errors.Join(err, os.MkdirAll(c.then(moduleDir), 0o777), c.add(top, commit)); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *checkout) close() { _ = os.RemoveAll(c.temporary) }

// then returns the copy of a file or folder, or "" if the checkout doesn't cover it.
func (c *checkout) then(today string) string {
	rel, err := filepath.Rel(c.root, today)
	if err != nil || !isBelow(c.root, today) {
		return ""
	}
	return filepath.Join(c.temporary, "files", rel)
}

// checkComplete returns an error if the copy of a file or folder lacks a submodule.
func (c *checkout) checkComplete(today string) (err error) {
	for dir, why := range c.incomplete {
		if isBelow(today, dir) || isBelow(dir, today) {
			err = errors.Join(err, fmt.Errorf("the submodule %s: %w", shortened(dir), why))
		}
	}
	return err
}

// Modes of the entries of a Git tree.
const (
	linkMode      = "120000"
	submoduleMode = "160000"
)

// add copies the schemas of a repository or submodule, the files that they embed, and all links, which may lead to schemas.
func (c *checkout) add(top, commit string) error {
	withIndex := func(input string, args ...string) (string, error) {
		cmd := gitCommand(top, args...)
		cmd.Env = append(cmd.Env, "GIT_INDEX_FILE="+filepath.Join(c.temporary, "index")) // The index of the user stays as it is.
		cmd.Stdin = strings.NewReader(input)
		return run(top, cmd)
	}
	write := func(names []string) error {
		_, err := withIndex(strings.Join(names, "\x00"), "checkout-index", "-f", "-z", "--stdin", "--prefix="+filepath.ToSlash(c.then(top))+"/")
		return err
	}
	_ = os.Remove(filepath.Join(c.temporary, "index")) // that of the repository around this one
	if _, err := withIndex("", "read-tree", "--no-recurse-submodules", commit); err != nil {
		return err
	}
	listed, err := withIndex("", "ls-files", "-z", "--stage")
	if err != nil {
		return err
	}
	var schemas, links, others []string
	submodules := map[string]string{}
	for entry := range strings.SplitSeq(strings.TrimSuffix(listed, "\x00"), "\x00") {
		about, name, _ := strings.Cut(entry, "\t")
		switch mode, rest, _ := strings.Cut(about, " "); {
		case mode == submoduleMode:
			submodules[name], _, _ = strings.Cut(rest, " ")
		case mode == linkMode:
			links = append(links, name)
		case path.Ext(name) == ".capnp" || path.Base(name) == "go.mod":
			schemas = append(schemas, name)
		default:
			others = append(others, name)
		}
	}
	if err := write(slices.Concat(schemas, links)); err != nil {
		return err
	}
	needed := c.followLinks(top, links)
	for _, name := range schemas {
		for _, match := range embedded.FindAllSubmatch(textOf(filepath.Join(c.then(top), name)), -1) {
			needed[path.Base(string(match[1]))] = true
		}
	}
	if err := write(slices.DeleteFunc(others, func(name string) bool { return !needed[path.Base(name)] })); err != nil {
		return err
	}
	c.findStrays(top)
	for name, commit := range submodules {
		c.addSubmodule(top, name, commit)
	}
	return nil
}

// embedded matches the files that a schema embeds in constants.
var embedded = regexp.MustCompile(`\bembed\s+"([^"]+)"`)

// followLinks repairs the copied links that lead out of the copy, or into today's files. It returns the base names of their targets.
func (c *checkout) followLinks(top string, links []string) map[string]bool {
	names := map[string]bool{}
	for _, name := range links {
		today := filepath.Join(top, filepath.FromSlash(name))
		target, err := os.Readlink(c.then(today))
		if err != nil {
			continue // Git writes plain files where the system has no links.
		}
		names[filepath.Base(target)] = true
		if !filepath.IsAbs(target) {
			target = filepath.Join(filepath.Dir(today), target)
		}
		if isBelow(c.root, target) {
			target = c.then(target)
		}
		if os.Remove(c.then(today)) == nil {
			_ = os.Symlink(target, c.then(today)) // If a schema needs it, the compiler says so.
		}
	}
	return names
}

// addSubmodule copies the submodule with a path in the work tree top.
func (c *checkout) addSubmodule(top, name, commit string) {
	dir := filepath.Join(top, filepath.FromSlash(name))
	if isRepository(dir) {
		err := c.add(dir, commit)
		if schemas, _ := filesIn(dir, ".capnp", isIgnored); err != nil && len(schemas) > 0 {
			c.incomplete[dir] = fmt.Errorf(`%w. Fetch its older commit, as in "git -C %s fetch origin %s"`, err, shortened(dir), commit)
		}
		return
	}
	entry, _ := git(top, "ls-files", "--stage", "--", ":(literal)"+name)
	if strings.HasPrefix(entry, submoduleMode) && !strings.Contains(entry, commit) {
		c.incomplete[dir] = errors.New(`it has changed, but is not checked out: run "git submodule update --init", or name the directories to compare`)
	}
}

// findStrays notes what is in a work tree without belonging to it.
func (c *checkout) findStrays(top string) {
	ignored, _ := git(top, "ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory")
	untracked, _ := git(top, "ls-files", "-z", "--others", "--exclude-standard")
	for i, list := range []string{ignored, untracked} {
		for name := range strings.SplitSeq(list, "\x00") {
			if strings.HasSuffix(name, "/") || i == 0 && path.Ext(name) == ".capnp" { // Git doesn't enter other repositories.
				c.strays = append(c.strays, filepath.Join(top, filepath.FromSlash(name)))
			}
		}
	}
}

func isRepository(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, ".git"))
	return err == nil
}

// topOf returns the folder of the Git work tree around a folder, or that folder itself. Links in its path stay as they are.
func topOf(dir string) string {
	top, err := git(dir, "rev-parse", "--show-toplevel")
	info, _ := os.Stat(top)
	if err != nil || info == nil {
		return dir
	}
	for above := dir; above != filepath.Dir(above); above = filepath.Dir(above) {
		if other, err := os.Stat(above); err == nil && os.SameFile(info, other) {
			return above
		}
	}
	return filepath.FromSlash(top)
}

func git(dir string, args ...string) (string, error) { return run(dir, gitCommand(dir, args...)) }

// gitCommand returns a Git command for the repository around dir. Hooks get variables that name their repository, and that would make
// Git take any folder for the top of its work tree.
func gitCommand(dir string, args ...string) *exec.Cmd {
	cmd := exec.Command("git", args...)
	cmd.Env = os.Environ()
	if os.Getenv("GIT_WORK_TREE") == "" || isRepository(dir) {
		cmd.Env = slices.DeleteFunc(cmd.Env, func(variable string) bool {
			name, _, _ := strings.Cut(variable, "=")
			return slices.Contains([]string{"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR"}, name)
		})
	}
	return cmd
}
