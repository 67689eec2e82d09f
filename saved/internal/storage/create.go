package storage

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"go.etcd.io/bbolt"

	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
)

// bbolt begins a file with one write of blankPages pages, and refuses the file forever if that write is cut short.
const blankPages = 4

// createBlank puts a database without entries at path, whole or not at all, unless something is there already.
//
// It reports only a lack of space. After any other failure, such as on a file system without hard links, bbolt creates
// the file in place or reports the cause. It also fills an empty file, which may be a mount point, in place.
func createBlank(path string) error {
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	err := osutil.CreateFileWith(path, func(f *os.File) error {
		db, err := bbolt.Open(f.Name(), 0o600, &bbolt.Options{NoSync: machine.IsSimulated(), NoFreelistSync: true})
		if err != nil {
			return err
		}
		return db.Close()
	})
	if osutil.IsErrno(err, syscall.ENOSPC, syscall.EDQUOT, syscall.EFBIG) {
		errno, _ := errors.AsType[syscall.Errno](err)
		return &fs.PathError{Op: "create", Path: path, Err: errno} // err names a temporary file.
	}
	return nil
}

// clearUnfinished empties a file whose first write was cut short, and reports whether the file is empty or missing.
// wasEmpty is the result of an earlier call. Otherwise the proof that the file never had data is its first page, which
// the first commit replaces. It leaves all errors to bbolt.
func clearUnfinished(path string, wasEmpty bool) (isEmpty bool) {
	f, err := osutil.OpenRegular(path, os.O_RDWR, 0)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer f.Close()
	size := func() int64 {
		info, err := f.Stat()
		if err != nil {
			return -1
		}
		return info.Size()
	}
	isUnfinished := func() bool {
		n, m := size(), readMeta(f, 0)
		if m == nil {
			return wasEmpty && n > 0 && n < int64(len(meta{}))
		}
		return m.get(metaTransaction) == 0 && n > 0 && n < blankPages*m.pageSize()
	}
	if isUnfinished() && osutil.TryLock(f) == nil && isUnfinished() { // Another program may be writing it.
		_ = f.Truncate(0)
	}
	return size() == 0
}
