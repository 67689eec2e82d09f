package osutil

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// maxSocketPath is the length of the longest path of a Unix socket that all systems accept.
const maxSocketPath = 103

// SocketPath returns the absolute path of a Unix socket, which stays valid when the process changes directory. Other vats get this
// path, so a path that would be too long for a socket, or is not in visible ASCII, stays as it is.
func SocketPath(path string) string {
	if strings.HasPrefix(path, "@") { // Linux has names for sockets that are not paths.
		return path
	}
	absolute, err := filepath.Abs(path)
	isOdd := func(r rune) bool { return r <= ' ' || r > '~' }
	if err != nil || len(absolute) > maxSocketPath || strings.ContainsFunc(absolute, isOdd) {
		return path
	}
	return absolute
}

// ShortSocketPath returns the given absolute path if it is short enough for a socket. Otherwise, it returns the path relative to the
// working folder, if the socket is below that folder.
func ShortSocketPath(absolute string) string {
	if len(absolute) <= maxSocketPath {
		return absolute
	}
	folder, err := os.Getwd()
	if err != nil {
		return absolute
	}
	if relative, err := filepath.Rel(folder, absolute); err == nil && filepath.IsLocal(relative) {
		return relative
	}
	return absolute
}

// Listen calls listen until its address is free, but at most ten times within 100 ms. An address stays in use for some milliseconds after
// its listener was closed if this program starts another process meanwhile: until that runs, it shares all sockets.
func Listen[L any](listen func() (L, error)) (l L, err error) {
	for range 10 {
		if l, err = listen(); !SaysErrno(err, syscall.EADDRINUSE) {
			return l, err
		}
		time.Sleep(10 * time.Millisecond)
	}
	return l, err
}
