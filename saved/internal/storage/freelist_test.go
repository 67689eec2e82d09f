package storage

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/saved/database"
)

// TestLongFreeList frees most of a file. Commits stay small, and the file survives a crash with the terms of its indexes.
func TestLongFreeList(t *testing.T) {
	ctx, folder := t.Context(), t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db := open(t, filepath.Join(folder, "file"))
	indexes, stride := IndexesOf(db), indexapi.StrideOf("")
	check(indexes.Prepare(ctx, stride))
	bolt := db.(*boltFile).db.Load()
	pageSize := bolt.Info().PageSize
	written := func() int64 {
		before := bolt.Stats().TxStats
		_, err := fill(db, 10, 1)
		check(err)
		after := bolt.Stats().TxStats
		return after.GetPageAlloc() - before.GetPageAlloc()
	}
	early := written()
	check(db.Set(ctx, database.Entry{Key: "backlog", Value: make([]byte, (maxFreeList+10)*pageSize)}))
	check(db.Set(ctx, database.Entry{Key: "backlog"}))
	if late := written(); late > early {
		t.Errorf("a small commit writes %d bytes, and wrote %d before the backlog", late, early)
	}
	keys, err := fill(db, 1000, 10)
	check(err)
	crashed, err := os.ReadFile(filepath.Join(folder, "file"))
	check(cmp.Or(err, db.Close(), os.WriteFile(filepath.Join(folder, "crashed"), crashed, 0o600)))

	for name, lacksList := range map[string]bool{"file": false, "crashed": true} {
		if mayLackFreeList(filepath.Join(folder, name)) != lacksList {
			t.Errorf("%s: want a missing free list only after a crash", name)
		}
		db := open(t, filepath.Join(folder, name))
		next := IndexesOf(db)
		found, err := readAll(t, db)
		check(cmp.Or(err, next.Prepare(ctx, stride), db.Close()))
		if len(found) != len(keys) || next.previous != indexes.current {
			t.Errorf("%s has %d of %d entries, and the term %q instead of %q", name, len(found), len(keys), next.previous, indexes.current)
		}
	}

	for at := 2 * pageSize; at < len(crashed); at += pageSize {
		if page := crashed[at : at+pageSize]; bytes.Contains(page, []byte(keys[9]+"\x00")) {
			copy(page, bytes.Repeat([]byte{0xee}, pageSize))
		}
	}
	check(os.WriteFile(filepath.Join(folder, "damaged"), crashed, 0o600))
	wantFileError(t, filepath.Join(folder, "damaged"), "put a copy in its place")
}
