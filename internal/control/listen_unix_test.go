//go:build unix

package control

import (
	"os"
	"syscall"
	"testing"
)

// Only its owner can use the socket, whatever the umask is. Closing the listener removes it.
func TestSocketMode(t *testing.T) {
	t.Chdir(t.TempDir())
	defer syscall.Umask(syscall.Umask(0))
	for _, umask := range []int{0, 0o022, 0o277} {
		syscall.Umask(umask)
		l, err := Listen(".", nil)
		if err != nil {
			t.Fatal(err)
		}
		if info, err := os.Lstat(socketName); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("with the umask %#o, the socket is %v, %v", umask, info, err)
		}
		if conn, err := Connect(t.Context(), "."); err != nil {
			t.Error(err)
		} else {
			conn.Close()
		}
		l.Close()
		if _, err := os.Lstat(socketName); err == nil {
			t.Error("the socket is left behind")
		}
	}
}
