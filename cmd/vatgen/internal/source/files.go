package source

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/vatwork/vatwork/internal/osutil/textfile"
)

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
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

// filesIn returns the files with an extension in a folder of a module and below it, as paths relative to it. It returns those that it has
// found even if it cannot read some folders.
func filesIn(dir, extension string) (all []string, err error) {
	_ = filepath.WalkDir(dir, func(file string, d fs.DirEntry, failure error) error {
		switch {
		case failure != nil:
			err = failure
		case d.IsDir() && file != dir && isApart(file):
			return fs.SkipDir
		case !d.IsDir() && strings.HasSuffix(file, extension):
			rel, _ := filepath.Rel(dir, file)
			all = append(all, rel)
		}
		return nil
	})
	return all, err
}

// isApart reports whether a folder does not belong to the module around it.
func isApart(dir string) bool {
	name := filepath.Base(dir)
	return isFile(filepath.Join(dir, "go.mod")) || name == "vendor" || name == "testdata" || strings.HasPrefix(name, ".") || strings.HasPrefix(name, "_")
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
