package control

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLongPath(t *testing.T) {
	folder := filepath.Join(t.TempDir(), strings.Repeat("long", 30))
	const want = "too long for a socket (about 100 bytes): choose a shorter one for the data directory"
	if _, err := Dial(t.Context(), folder, 0); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Dial(%q) = %v, want %q", folder, err, want)
	}
}

// TestCloseTwice closes a listener on two goroutines. When either returns, the socket is gone.
func TestCloseTwice(t *testing.T) {
	home := filepath.Join(t.TempDir(), strings.Repeat("long/", 25))
	if err := os.MkdirAll(home, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Chdir(home) // A relative path is short enough.
	for range 3000 {
		l, err := Listen(home, nil)
		if err != nil {
			t.Fatal(err)
		}
		other := make(chan struct{})
		go func() {
			defer close(other)
			l.Close()
		}()
		l.Close()
		if _, err := os.Lstat(filepath.Join(home, socketName)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the socket is left behind: %v", err)
		}
		<-other
	}
}

func TestForeignFile(t *testing.T) {
	folder := t.TempDir()
	path := filepath.Join(folder, socketName)
	if err := os.WriteFile(path, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	if l, err := Listen(folder, nil); err == nil {
		l.Close()
	}
	if text, err := os.ReadFile(path); string(text) != "precious" {
		t.Errorf("after Listen, the file has %q, %v", text, err)
	}
}
