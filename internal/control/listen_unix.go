//go:build unix

package control

import (
	"net"
	"os"
	"syscall"
)

// listen opens a socket with mode 0600. The umask belongs to the whole process, so listen sets the mode itself,
// between the two steps of net.Listen. Until the second step, the socket refuses all connections.
func listen(path string) (net.Listener, error) {
	syscall.ForkLock.RLock() // macOS has no SOCK_CLOEXEC.
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	socket := os.NewFile(uintptr(fd), path)
	defer socket.Close() // The listener has a copy.

	_ = socket.Chmod(0o600) // Linux then creates the file with this mode, even on file systems that can't change it later.
	if err := syscall.Bind(fd, &syscall.SockaddrUnix{Name: path}); err != nil {
		return nil, &os.PathError{Op: "bind", Path: path, Err: err}
	}
	info, err := os.Lstat(path)
	if err == nil && info.Mode().Perm() != 0o600 {
		err = os.Chmod(path, 0o600)
	}
	if err == nil {
		err = os.NewSyscallError("listen", syscall.Listen(fd, syscall.SOMAXCONN))
	}
	var l net.Listener
	if err == nil {
		l, err = net.FileListener(socket)
	}
	if err != nil {
		os.Remove(path)
		return nil, err
	}
	l.(*net.UnixListener).SetUnlinkOnClose(true)
	return l, nil
}
