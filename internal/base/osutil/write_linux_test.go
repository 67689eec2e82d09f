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

	if withRoom(t, 1, func() error { return ReplaceFile(path, []byte("fourth")) }) == nil {
		t.Error("ReplaceFile() = nil without room for the text")
	}
	want("third")

	for _, name := range []string{path, path + ".new"} {
		if withRoom(t, 6, func() error { return Overwrite(name, []byte("the fifth")) }) == nil {
			t.Errorf("Overwrite(%s) = nil without room for the text", name)
		}
		want("third")
	}
	if err := Overwrite(path, []byte("6th")); err != nil {
		t.Fatal(err)
	}
	want("6th")
}

// withRoom calls f while files can have at most the given size.
func withRoom(t *testing.T, size uint64, f func() error) error {
	signal.Ignore(syscall.SIGXFSZ)
	defer signal.Reset(syscall.SIGXFSZ)
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: size, Max: before.Max}); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setrlimit(syscall.RLIMIT_FSIZE, &before)
	return f()
}
