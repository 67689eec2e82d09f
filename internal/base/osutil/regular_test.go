//go:build unix

package osutil

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestIrregular opens files that are not regular. No call may block.
func TestIrregular(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{pipe, "/dev/zero", t.TempDir()} {
		if _, err := ReadSmall(path, 10); !errors.Is(err, ErrIrregular) {
			t.Errorf("ReadSmall(%s) = %v, want %v", path, err, ErrIrregular)
		}
		for _, flag := range []int{os.O_RDWR, os.O_WRONLY | os.O_CREATE} {
			if _, err := OpenRegular(path, flag, 0o600); !errors.Is(err, ErrIrregular) {
				t.Errorf("OpenRegular(%s, %#x) = %v, want %v", path, flag, err, ErrIrregular)
			}
		}
	}
}

func TestReadSmall(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte("0123456789"), 0o600); err != nil {
		t.Fatal(err)
	}
	if text, err := ReadSmall(path, 10); err != nil || string(text) != "0123456789" {
		t.Errorf("ReadSmall() = %q, %v, want the file", text, err)
	}
	if _, err := ReadSmall(path, 9); err == nil || !strings.Contains(err.Error(), "at most 9 bytes") {
		t.Errorf("ReadSmall() = %v for a file that is too large", err)
	}
}
