package storage

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/saved/database"
)

// onDisk runs the calling test again in a process with its own file system of 1 MiB, and returns the folder of that file
// system. In the process of go test, it returns "".
func onDisk(t *testing.T) (folder string) {
	t.Helper()
	const own = "VATWORK_TEST_DISK"
	if folder := os.Getenv(own); folder != "" {
		if err := errors.Join(syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""),
			syscall.Mount("tmpfs", folder, "tmpfs", 0, "size=1m")); err != nil {
			t.Skip("no right to mount a file system: ", err)
		}
		return folder
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = append(os.Environ(), own+"="+t.TempDir())
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS}
	out, err := cmd.CombinedOutput()
	if errors.Is(err, syscall.EPERM) || strings.Contains(string(out), "--- SKIP") {
		t.Skipf("no right to mount a file system: %v %s", err, out)
	}
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return ""
}

// TestFullDisk fills a disk. Acknowledged entries stay, and entries can still be removed.
func TestFullDisk(t *testing.T) {
	folder := onDisk(t)
	if folder == "" {
		return
	}
	path := filepath.Join(folder, "saved.db")
	db := open(t, path)
	want, err := fill(db, 1000, 10_000)
	fixture.WantError(t, err, "no space left on device")
	for range 2 {
		got, err := readAll(t, db)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("after the disk was full there are %d entries, %v, want %d", len(got), err, len(want))
		}
		db.Close()
		db = open(t, path)
	}
	for _, key := range want {
		if err := db.Set(t.Context(), database.Entry{Key: key}); err != nil {
			t.Fatalf("removing %s = %v", key, err)
		}
	}
	if _, err := fill(db, 1000, len(want)/2); err != nil {
		t.Errorf("after all was removed: %v", err)
	}
	db.Close()
	rest := filepath.Join(folder, "rest")
	if err := os.WriteFile(rest, make([]byte, 1<<20), 0o600); err == nil {
		t.Error("the disk is not full")
	}
	wantFileError(t, filepath.Join(folder, "new.db"), "free some space")
}

func TestReadOnlyFolder(t *testing.T) {
	folder := onDisk(t)
	if folder == "" {
		return
	}
	path := filepath.Join(folder, "saved.db")
	open(t, path).Close()
	if err := syscall.Mount("", folder, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""); err != nil {
		t.Fatal(err)
	}
	wantFileError(t, path, "let the user of this process write")
	wantFileError(t, filepath.Join(folder, "new.db"), "let the user of this process write")
}

// TestFailedMap runs out of address space while the file grows. The file works again when there is room.
func TestFailedMap(t *testing.T) {
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("the race detector crashes when it cannot map memory for itself")
	}
	const own = "VATWORK_TEST_MAP"
	if os.Getenv(own) == "" { // The limit applies to the whole process.
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), own+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	f := open(t, filepath.Join(t.TempDir(), "saved.db")).(*boltFile)
	defer f.Close()
	want, _ := fill(f, 10, 3)
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_AS, &usual); err != nil {
		t.Fatal(err)
	}
	commit := f.commit
	f.commit = func(tx *bbolt.Tx) error {
		defer debug.SetGCPercent(debug.SetGCPercent(-1))
		defer syscall.Setrlimit(syscall.RLIMIT_AS, &usual)
		return errors.Join(syscall.Setrlimit(syscall.RLIMIT_AS, &syscall.Rlimit{Max: usual.Max}), commit(tx))
	}
	reserve = make([]byte, 32<<20)
	reserve = nil
	runtime.GC()
	fixture.WantError(t, f.Set(t.Context(), database.Entry{Key: "large", Value: make([]byte, 100_000)}), "cannot allocate memory")
	f.commit = commit
	if got, err := readAll(t, f); err != nil || !slices.Equal(got, want) {
		t.Errorf("afterwards, the file has %q, %v, want %q", got, err, want)
	}
	if _, err := fill(f, 100_000, 1); err != nil {
		t.Errorf("Set afterwards: %v", err)
	}
}

// reserve makes Go's heap map its memory before the address space is limited.
var reserve []byte
