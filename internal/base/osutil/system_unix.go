//go:build unix

package osutil

import (
	"errors"
	"math"
	"os"
	"syscall"
)

// numbers returns the numbers by which this system reports an error.
func numbers(errno syscall.Errno) []syscall.Errno { return []syscall.Errno{errno} }

// NoFollow is a flag of os.OpenFile. It makes opening a symbolic link fail.
const NoFollow = syscall.O_NOFOLLOW

// NoWait is a flag of os.OpenFile. With it, opening a named pipe does not wait for another process.
const NoWait = syscall.O_NONBLOCK

// TryLock locks the file until it is closed. It returns ErrLocked if another process or another open
// file has the lock.
func TryLock(f *os.File) error {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}

// Unlock releases the locks on the file, including locks that a memory map of the file would keep.
func Unlock(f *os.File) { _ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN) }

// MkdirPrivate creates a folder that only this user can access, and its parents, unless they exist.
func MkdirPrivate(path string) error { return os.MkdirAll(path, 0o700) }

// MakePrivate removes the access of all other users to a file of this user. Here, os.CreateTemp has
// already done so.
func MakePrivate(string) error { return nil }

// CanWrite returns an error if this user cannot make files in the folder. It makes none.
func CanWrite(folder string) error {
	const write, search = 2, 1
	return syscall.Access(folder, write|search)
}

// MaxFiles returns how many files this process can have open.
func MaxFiles() uint64 {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return math.MaxUint64
	}
	return uint64(files.Cur)
}
