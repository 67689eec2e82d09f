package storage

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/vatwork/vatwork/saved/database"
)

// TestFailedMetaSync fails a commit after its meta page is in the page cache. Nothing is read or written until an fsync
// has succeeded.
func TestFailedMetaSync(t *testing.T) {
	f := open(t, filepath.Join(t.TempDir(), "saved.db")).(*boltFile)
	defer f.Close()
	commit, sync, commits := f.commit, f.sync, 0
	f.commit = func(tx *bbolt.Tx) error {
		commits++
		return errors.Join(commit(tx), syscall.EIO)
	}
	f.sync = func(*os.File) error { return syscall.EIO }
	for range 2 {
		if err := f.Set(t.Context(), database.Entry{Key: "key", Value: []byte("key")}); err == nil {
			t.Error("Set succeeds on a failing disk")
		}
	}
	if commits != 1 {
		t.Errorf("%d commits, want none after the failed one", commits)
	}
	if value, err := f.Get(t.Context(), "key"); err == nil {
		t.Errorf("Get() = %q, which may not be on disk", value)
	}
	if keys, err := readAll(t, f); err == nil {
		t.Errorf("Range yields %q, which may not be on disk", keys)
	}
	f.commit, f.sync = commit, sync
	if _, err := fill(f, 10, 1); err != nil {
		t.Errorf("Set after the disk has recovered: %v", err)
	}
	if keys, err := readAll(t, f); len(keys) != 2 || err != nil {
		t.Errorf("after the disk has recovered, the file has %q, %v", keys, err)
	}
}
