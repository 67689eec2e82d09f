package osutil

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"syscall"
)

// ListenStream listens on a TCP address or a Unix socket, without keep-alive probes. It replaces a socket that a killed
// process has left behind.
func ListenStream(network, address string) (net.Listener, error) {
	// Keep-alive takes four system calls, so it is only set when a handshake is done.
	cfg := net.ListenConfig{KeepAlive: -1}
	listen := func() (net.Listener, error) { return cfg.Listen(context.Background(), network, address) }
	if network != "unix" {
		return Listen(listen)
	}
	ln, err := listen()
	switch {
	case err == nil:
		return ln, nil
	case IsErrno(err, syscall.EINVAL):
		return nil, fmt.Errorf("%w: the path of a Unix socket has about 100 bytes at most, %q has %d", err, address, len(address))
	case !IsErrno(err, syscall.EADDRINUSE) || !abandoned(address):
		return nil, err
	}
	if err := os.Remove(address); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return listen()
}

// abandoned reports whether the path has a socket on which no process listens. A killed process
// leaves one behind.
func abandoned(path string) bool {
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != fs.ModeSocket {
		return false
	}
	conn, err := net.Dial("unix", path)
	if err == nil {
		conn.Close()
	}
	return IsErrno(err, syscall.ECONNREFUSED)
}
