package storage

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"go.etcd.io/bbolt"
)

func wantUsable(t *testing.T, path string) {
	t.Helper()
	db := open(t, path)
	if _, err := fill(db, 10, 1); err != nil {
		t.Error(err)
	}
	db.Close()
}

// TestPreparedFile opens an empty file and a dangling link that an operator has put in place. Both stay where they are.
func TestPreparedFile(t *testing.T) {
	dir := t.TempDir()
	empty, link := filepath.Join(dir, "empty.db"), filepath.Join(dir, "link.db")
	if err := errors.Join(os.WriteFile(empty, nil, 0o600), os.Symlink("target.db", link)); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{empty, link} {
		before, _ := os.Lstat(path)
		wantUsable(t, path)
		if after, _ := os.Lstat(path); !os.SameFile(before, after) {
			t.Errorf("%s was replaced", path)
		}
	}
}

// TestDamagedFileStays opens the beginning of a file that had data, and a short file of another program.
func TestDamagedFileStays(t *testing.T) {
	path, page := filepath.Join(t.TempDir(), "saved.db"), os.Getpagesize()
	open(t, path).Close() // Its first commit is enough.
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range [][]byte{whole[:20], whole[:page], whole[:2*page], whole[:4*page-1], make([]byte, 2*page), []byte("notes")} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		wantFileError(t, path, "put a copy in its place")
		if after, _ := os.ReadFile(path); !bytes.Equal(after, text) {
			t.Errorf("a file of %d bytes was changed", len(text))
		}
	}
}

// TestUnfinishedFile opens what a crash, or an earlier release on a full disk, has left of a new file.
func TestUnfinishedFile(t *testing.T) {
	for _, pages := range []int{1, 2, 3} {
		path := filepath.Join(t.TempDir(), "saved.db")
		db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: true})
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(db.Close(), os.Truncate(path, int64(pages*os.Getpagesize()))); err != nil {
			t.Fatal(err)
		}
		wantUsable(t, path)
	}
}

// TestCreateWithoutRoom creates files that don't fit. No part of them stays, and the next attempt succeeds.
func TestCreateWithoutRoom(t *testing.T) {
	const own = "VATWORK_TEST_FILE_SIZE"
	if os.Getenv(own) == "" { // The limit applies to the whole process.
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), own+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &usual); err != nil {
		t.Fatal(err)
	}
	page := uint64(os.Getpagesize())
	for _, room := range []uint64{10, 2 * page, 4 * page} {
		dir := t.TempDir()
		absent, empty := filepath.Join(dir, "absent.db"), filepath.Join(dir, "empty.db")
		if err := errors.Join(os.WriteFile(empty, nil, 0o600), syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: room, Max: usual.Max})); err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{absent, empty} {
			wantFileError(t, path, "file too large")
		}
		if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &usual); err != nil {
			t.Fatal(err)
		}
		files, _ := os.ReadDir(dir)
		if text, _ := os.ReadFile(empty); room < 4*page && (len(files) != 1 || len(text) > 0) {
			t.Errorf("with room for %d bytes, the folder has %v, and the empty file has %d bytes", room, files, len(text))
		}
		wantUsable(t, absent)
		wantUsable(t, empty)
	}
}
