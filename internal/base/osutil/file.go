package osutil

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
)

// ErrIrregular is wrapped by the errors for a file that is a pipe, a device or a folder.
var ErrIrregular = errors.New("it is no regular file")

// OpenRegular is like os.OpenFile, but only for regular files. It refuses all others at once:
// opening a named pipe would wait for another process, and reading a device might never end.
func OpenRegular(path string, flag int, mode fs.FileMode) (*os.File, error) {
	f, err := os.OpenFile(path, flag|NoWait, mode)
	if errors.Is(err, syscall.ENXIO) || errors.Is(err, syscall.EISDIR) { // a pipe that no process reads, or a folder
		return nil, &fs.PathError{Op: "open", Path: path, Err: ErrIrregular}
	}
	if err != nil {
		return nil, err
	}
	// Check the open file rather than path, which may lead to another file by now.
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = &fs.PathError{Op: "open", Path: path, Err: ErrIrregular}
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// ReadSmall reads a regular file of at most limit bytes.
func ReadSmall(path string, limit int64) ([]byte, error) {
	f, err := OpenRegular(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(text)) > limit {
		err = fmt.Errorf("%s: want at most %d bytes", path, limit)
	}
	return text, err
}

// CreateFile writes a file that only this user can access: whole or not at all, even if the machine crashes. It does nothing if there is one
// already.
func CreateFile(path string, text []byte) error { return CreateFileWith(path, writing(text)) }

// CreateFileWith is like CreateFile, for content that fill writes to a temporary file.
func CreateFileWith(path string, fill func(*os.File) error) error {
	return writeFile(path, fill, func(temp, path string) error {
		if err := os.Link(temp, path); !errors.Is(err, fs.ErrExist) { // Link never replaces a file, and Rename does.
			return err
		}
		return nil
	})
}

// ReplaceFile is like CreateFile, but replaces the file.
func ReplaceFile(path string, text []byte) error { return writeFile(path, writing(text), os.Rename) }

func writing(text []byte) func(*os.File) error {
	return func(f *os.File) error {
		_, err := f.Write(text)
		return err
	}
}

// writeFile writes a temporary file, and lets place put it at path.
func writeFile(path string, fill func(*os.File) error, place func(temp, path string) error) error {
	dir := filepath.Dir(path)
	f, err := os.CreateTemp(dir, ".vatwork-*") // with mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err = MakePrivate(f.Name()); err == nil {
		err = fill(f)
	}
	if err := errors.Join(err, syncFile(f), f.Close()); err != nil {
		return err
	}
	if err := place(f.Name(), path); err != nil {
		return err
	}
	return SyncFolder(dir)
}

// Overwrite is like os.WriteFile with mode 0666: it writes in place, which keeps a file's owner, mode and links. If the
// text doesn't fit on the disk, a new file is removed, and an existing one gets its earlier content back.
func Overwrite(path string, text []byte) error {
	info, err := os.Stat(path)
	isNew := errors.Is(err, fs.ErrNotExist)
	if err == nil && !info.Mode().IsRegular() {
		return os.WriteFile(path, text, 0o666)
	}
	old, _ := os.ReadFile(path)
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o666) // Without O_TRUNC, the file keeps the room for old.
	if err != nil {
		return err
	}
	set := func(text []byte) error {
		if _, err := f.WriteAt(text, 0); err != nil {
			return err
		}
		return f.Truncate(int64(len(text)))
	}
	if err = set(text); err != nil {
		_ = set(old) // This fails only where overwriting takes new room.
	}
	if err = errors.Join(err, f.Close()); err != nil && isNew {
		if target, err := filepath.EvalSymlinks(path); err == nil {
			_ = os.Remove(target)
		}
	}
	return err
}

// SyncFolder makes sure that the names of new files survive a crash.
func SyncFolder(path string) error {
	if runtime.GOOS == "windows" { // which cannot sync folders
		return nil
	}
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	defer d.Close()
	return syncFile(d)
}

func syncFile(f *os.File) error {
	if machine.IsSimulated() {
		return nil
	}
	return f.Sync()
}

// ErrLocked is the error of TryLock for a file that is locked already.
var ErrLocked = errors.New("the file is locked")
