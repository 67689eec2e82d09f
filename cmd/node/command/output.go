package command

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/control"
)

// An output is a type of file that a command writes. A command replaces only files of its own type, and empty ones.
type output struct {
	what    string                 // the type, for errors
	matches func(head []byte) bool // reports whether a file that begins with head has the type
}

var (
	exportOutput = output{"an export", hasPrefix("vatwork export ")}
	reportOutput = output{"a soak report", hasPrefix(soakTitle)}
	traceOutput  = output{"a trace of the demo", func(head []byte) bool {
		return bytes.HasPrefix(head, []byte("{")) && bytes.Contains(head, []byte(`{"verdict":{"ok":`))
	}}
)

func hasPrefix(prefix string) func([]byte) bool {
	return func(head []byte) bool { return bytes.HasPrefix(head, []byte(prefix)) }
}

// check returns an error if writing to path would destroy other data, or take the place of a node's file.
func (o output) check(path string) error {
	if target, err := filepath.EvalSymlinks(path); control.IsNodeFile(path) || err == nil && control.IsNodeFile(target) {
		return fmt.Errorf("%s is one of a node's own files: give the name of a new file to write", path)
	}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && (!info.Mode().IsRegular() || info.Size() == 0) {
		return nil
	}
	f, err := osutil.OpenRegular(path, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, 1<<20))
	if err == nil && !o.matches(head) {
		return fmt.Errorf("%s exists and is not %s: give another name, or remove the file first", path, o.what)
	}
	return err
}

// create opens path for writing in place, so it can also be a pipe or a terminal.
func (o output) create(path string) (io.WriteCloser, error) {
	if err := o.check(path); err != nil {
		return nil, err
	}
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	return wholeFile{f}, nil
}

// A wholeFile becomes empty when a write fails. The next run would refuse to replace half of an output.
type wholeFile struct{ file *os.File }

func (f wholeFile) Write(b []byte) (int, error) {
	n, err := f.file.Write(b)
	if err != nil {
		_ = f.file.Truncate(0) // It fails for a pipe.
	}
	return n, err
}

func (f wholeFile) Close() error { return f.file.Close() }

// replace writes a private file. It takes the place of an earlier one once write has succeeded and the bytes are on disk.
func (o output) replace(path string, write func(io.Writer) error) error {
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file: give the name of one, or - for standard output", path)
	}
	if err := o.check(path); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.tmp")
	if err != nil { // Its text has a temporary name that means nothing to the user.
		return fmt.Errorf("cannot create a file in %s: %w", filepath.Dir(path), cmp.Or(errors.Unwrap(err), err))
	}
	defer os.Remove(f.Name())
	if err = osutil.MakePrivate(f.Name()); err == nil {
		err = write(f)
	}
	// Check again, because write can take a long time.
	if err := cmp.Or(err, f.Sync(), f.Close(), o.check(path)); err != nil {
		return err
	}
	return cmp.Or(os.Rename(f.Name(), path), osutil.SyncFolder(filepath.Dir(path)))
}
