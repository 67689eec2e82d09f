package storage

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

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
		if lacksFreeList(t, filepath.Join(folder, name)) != lacksList {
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
}

func lacksFreeList(t *testing.T, path string) bool {
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	return metaWithoutList(f) != nil
}

// TestDamageAfterCrash flips one bit in a file without a free list. The file opens, and loses no more than with a list, even
// after further writes have reused its free pages.
func TestDamageAfterCrash(t *testing.T) {
	ctx, path := t.Context(), filepath.Join(t.TempDir(), "file")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	f := open(t, path).(*boltFile)
	var all []database.Entry
	for i := range 300 {
		all = append(all, database.Entry{Key: fmt.Sprintf("key%05d", i), Value: make([]byte, 200+i/299*20_000)})
	}
	check(f.Set(ctx, database.Entry{Key: "backlog", Value: make([]byte, 100_000)}))
	check(f.Set(ctx, all...))
	check(f.commitLocked(true, &change{entries: []database.Entry{{Key: "backlog"}}}))
	check(f.commitLocked(true))
	pageSize := f.db.Load().Info().PageSize
	crashed, err := os.ReadFile(path)
	check(cmp.Or(err, f.Close()))
	key := bytes.Index(crashed, []byte(all[150].Key+string(seal(all[150].Key, all[150].Value))))
	large := bytes.Index(crashed, []byte(all[299].Key+string(seal(all[299].Key, all[299].Value))))

	for name, c := range map[string]struct {
		at, lost int
		isLeaky  bool
	}{
		"no damage":        {at: -1},
		"a key":            {at: key + 5, lost: 1},
		"a value":          {at: key + 50, lost: 1},
		"first meta page":  {at: metaPageSize},
		"second meta page": {at: pageSize + metaRoot},
		"a page's type":    {at: key/pageSize*pageSize + 8, lost: pageSize / 200, isLeaky: true},
		"a page's span":    {at: large/pageSize*pageSize + 12, isLeaky: true},
	} {
		t.Run(name, func(t *testing.T) {
			damaged, path := bytes.Clone(crashed), filepath.Join(t.TempDir(), "file")
			if c.at >= 0 {
				damaged[c.at] ^= 4
			}
			if err := os.WriteFile(path, damaged, 0o600); err != nil {
				t.Fatal(err)
			}
			db := open(t, path)
			defer db.Close()
			bolt := db.(*boltFile).db.Load()
			if free := bolt.Stats().FreePageN; lacksFreeList(t, path) || (free == 0) != c.isLeaky {
				t.Errorf("the file has %d free pages, or still no list", free)
			}
			for i := range 3 {
				if err := db.Set(ctx, database.Entry{Key: fmt.Sprint("a", i), Value: bytes.Repeat([]byte{1}, 10*pageSize)}); err != nil {
					t.Fatal(err)
				}
			}
			isIntact := map[string]bool{} // A damaged key can mislead the search for its neighbors, and a damaged page ends a range.
			for e, err := range db.Range(ctx, "key", "") {
				isIntact[e.Key] = isIntact[e.Key] || err == nil
			}
			lost := 0
			for _, e := range all {
				if value, _ := db.Get(ctx, e.Key); !isIntact[e.Key] && !bytes.Equal(value, e.Value) {
					lost++
				}
			}
			if lost > c.lost {
				t.Errorf("%d entries are lost, want at most %d", lost, c.lost)
			}
			if name == "no damage" {
				check(bolt.View(func(tx *bbolt.Tx) (last error) {
					for last = range tx.Check() {
					}
					return last
				}))
			}
		})
	}
}
