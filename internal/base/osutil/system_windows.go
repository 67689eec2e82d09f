package osutil

import (
	"errors"
	"math"
	"os"
	"syscall"

	"golang.org/x/sys/windows"
)

// Windows has its own error numbers. Package syscall has invented numbers for the errors of other
// systems, so that programs compile.
var ownNumbers = map[syscall.Errno][]syscall.Errno{
	syscall.EACCES:        {windows.ERROR_ACCESS_DENIED, windows.WSAEACCES},
	syscall.EADDRINUSE:    {windows.WSAEADDRINUSE},
	syscall.EADDRNOTAVAIL: {windows.WSAEADDRNOTAVAIL},
	syscall.ECONNABORTED:  {windows.WSAECONNABORTED},
	syscall.ECONNREFUSED:  {windows.WSAECONNREFUSED},
	syscall.ECONNRESET:    {windows.WSAECONNRESET, windows.WSAECONNABORTED},
	syscall.EINVAL:        {windows.WSAEINVAL},
	syscall.EMFILE:        {windows.WSAEMFILE},
	syscall.ENOBUFS:       {windows.WSAENOBUFS},
	syscall.ENOMEM:        {windows.ERROR_NOT_ENOUGH_MEMORY},
	syscall.ENOSPC:        {windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL},
	syscall.ENOTDIR:       {windows.ERROR_DIRECTORY},
	syscall.EPIPE:         {windows.ERROR_BROKEN_PIPE, windows.ERROR_NO_DATA, windows.WSAESHUTDOWN},
	syscall.EROFS:         {windows.ERROR_WRITE_PROTECT},
}

// numbers returns the numbers by which this system reports an error.
func numbers(errno syscall.Errno) []syscall.Errno { return append(ownNumbers[errno], errno) }

// NoFollow does nothing here. Only administrators make symbolic links.
const NoFollow = 0

// NoWait does nothing here. Named pipes are in no folder, and O_NONBLOCK would make reading and locking asynchronous.
const NoWait = 0

// TryLock locks the file until it is closed. It returns ErrLocked if another process or another open
// file has the lock.
func TryLock(f *os.File) error {
	// Others cannot read locked bytes, so this locks a byte beyond the end of any file.
	behind := &windows.Overlapped{Offset: math.MaxUint32, OffsetHigh: math.MaxInt32}
	err := windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, behind)
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return ErrLocked
	}
	return err
}

// Unlock does nothing here. A memory map keeps no lock.
func Unlock(*os.File) {}

// CanWrite returns nil, because only creating a file would show whether this is allowed.
func CanWrite(string) error { return nil }

// MaxFiles returns how many files this process can have open. Windows has no such limit.
func MaxFiles() uint64 { return math.MaxUint64 }
