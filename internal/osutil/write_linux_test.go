package osutil

import (
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
)

// TestWriteFile creates and replaces a file. If there is no room for the new text, the old text stays, and nothing else.
func TestWriteFile(t *testing.T) {
	folder := t.TempDir()
	path := filepath.Join(folder, "file")
	want := func(text string) {
		t.Helper()
		if got, err := os.ReadFile(path); err != nil || string(got) != text {
			t.Errorf("the file has %q, %v, want %q", got, err, text)
		}
		if all, err := os.ReadDir(folder); err != nil || len(all) != 1 {
			t.Errorf("the folder has %v, %v, want one file", all, err)
		}
	}
	for _, text := range []string{"first", "second"} {
		if err := CreateFile(path, []byte(text)); err != nil {
			t.Fatal(err)
		}
		want("first")
	}
	if err := ReplaceFile(path, []byte("third")); err != nil {
		t.Fatal(err)
	}
	want("third")

	signal.Ignore(syscall.SIGXFSZ)
	defer signal.Reset(syscall.SIGXFSZ)
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 1, Max: before.Max}); err != nil {
		t.Fatal(err)
	}
	err := ReplaceFile(path, []byte("fourth"))
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
		t.Fatal(err)
	}
	if err == nil {
		t.Error("ReplaceFile() = nil without room for the text")
	}
	want("third")
}
