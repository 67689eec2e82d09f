//go:build (amd64 || arm64) && !plainsockets

package quick

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A fileSocket has the descriptor of a regular file, which epoll refuses.
type fileSocket struct {
	Socket
	file *os.File
}

func (s fileSocket) SyscallConn() (syscall.RawConn, error) { return s.file.SyscallConn() }

// TestBellRefused gets no bell if the system doesn't watch the socket. Such a bell could never be set.
func TestBellRefused(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	q := &fastSocket{Socket: fileSocket{file: file}}
	if _, err := q.newBell(); !errors.Is(err, syscall.EPERM) {
		t.Errorf("newBell() = %v, want %v", err, syscall.EPERM)
	}
}
