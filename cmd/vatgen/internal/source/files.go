package source

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/vatwork/vatwork/internal/base/osutil/textfile"
)

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
}

// isBelow reports whether path is the folder dir, or inside it.
func isBelow(dir, path string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && (rel == "." || filepath.IsLocal(rel))
}

// filesAt returns the files with an extension in a folder. Unlike filepath.Glob, it takes any folder name.
func filesAt(dir, extension string) (all []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if !e.IsDir() && strings.HasSuffix(e.Name(), extension) {
			all = append(all, filepath.Join(dir, e.Name()))
		}
	}
	return all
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

// textOf returns a schema in UTF-8, or nothing: then the compiler says why.
func textOf(file string) []byte {
	const limit = 64 << 20 // The compiler has a lower one.
	text, _ := textfile.Read(file, limit)
	return text
}

// filesIn returns the files with an extension in a folder and below it, as paths relative to it. It leaves out hidden files, which editors
// make, and the folders that skip accepts. It returns those that it has found even if it cannot read some folders.
func filesIn(dir, extension string, skip func(dir string) bool) (all []string, err error) {
	root := dir + string(filepath.Separator) // It may be a link.
	_ = filepath.WalkDir(root, func(file string, d fs.DirEntry, failure error) error {
		switch {
		case failure != nil:
			err = failure
		case d.IsDir() && file != root && skip(file):
			return fs.SkipDir
		case !d.IsDir() && strings.HasSuffix(file, extension) && d.Name()[0] != '.':
			rel, _ := filepath.Rel(dir, file)
			all = append(all, rel)
		}
		return nil
	})
	return all, err
}

// isApart reports whether a folder does not belong to the module around it.
func isApart(dir string) bool { return isFile(filepath.Join(dir, "go.mod")) || isIgnored(dir) }

// isIgnored reports whether a folder holds the files of others or of tests, or is one that "./..." leaves out and that has no generated code.
func isIgnored(dir string) bool {
	name := filepath.Base(dir)
	return name == "vendor" || name == "node_modules" || name == "testdata" || name[0] == '.' || name[0] == '_' && len(filesAt(dir, Extension)) == 0
}

// run runs cmd in a folder, and returns what it prints.
func run(dir string, cmd *exec.Cmd) (string, error) {
	cmd.Dir = dir
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s %s: %s", cmd.Args[0], cmd.Args[1], strings.TrimSpace(string(exit.Stderr)))
	}
	return strings.TrimSuffix(string(out), "\n"), err
}
