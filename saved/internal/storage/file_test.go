package storage

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/saved/database"
)

// wantFileError checks that a file cannot be opened, and that the error names it and says what to do.
func wantFileError(t *testing.T, path, advice string) {
	t.Helper()
	db, err := OpenFile(path)
	if err == nil {
		db.Close()
	}
	fixture.WantError(t, err, advice)
	fixture.WantError(t, err, path)
}

// fill writes entries until a write fails, and returns their keys and the error. Each value begins
// with its key.
func fill(db database.Database, bytes int, limit int) (keys []string, err error) {
	for i := range limit {
		key := fmt.Sprintf("key%05d", i)
		if err := db.Set(context.Background(), database.Entry{Key: key, Value: append([]byte(key), make([]byte, bytes)...)}); err != nil {
			return keys, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// readAll returns the keys in db, and the first error. It reports values that fill has not written.
func readAll(t *testing.T, db database.Database) (keys []string, err error) {
	t.Helper()
	for e, err := range db.Range(context.Background(), "key", "") {
		if err != nil {
			return keys, err
		}
		if !strings.HasPrefix(string(e.Value), e.Key) {
			t.Errorf("the entry %q has the value %.20q", e.Key, e.Value)
		}
		keys = append(keys, e.Key)
	}
	return keys, nil
}

func open(t *testing.T, path string) database.Database {
	t.Helper()
	db, err := OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return db
}

func TestFileInUse(t *testing.T) {
	path := filepath.Join(t.TempDir(), "saved.db")
	db := open(t, path)
	defer db.Close()
	wantFileError(t, path, "in use: close the other store of this program")
}

// TestCutOff opens a file that has lost its end.
func TestCutOff(t *testing.T) {
	path := filepath.Join(t.TempDir(), "saved.db")
	db := open(t, path)
	if _, err := fill(db, 500, 100); err != nil {
		t.Fatal(err)
	}
	db.Close()
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for size := 1; size < len(whole)/2; size += 4095 {
		if err := os.WriteFile(path, whole[:size], 0o600); err != nil {
			t.Fatal(err)
		}
		wantFileError(t, path, "put a copy in its place")
	}
}

// TestDamage writes random bytes into a file. Entries that can still be read are right, and nothing
// crashes or hangs.
func TestDamage(t *testing.T) {
	t.Parallel() // It mostly waits for the disk.
	path := filepath.Join(t.TempDir(), "saved.db")
	db := open(t, path)
	want, err := fill(db, 300, 100)
	if err != nil {
		t.Fatal(err)
	}
	db.Close()
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for seed := range longtests.Pick(100, 300) {
		r := rand.New(rand.NewPCG(uint64(seed), 0))
		damaged := slices.Clone(whole)
		at := r.IntN(len(damaged))
		for i := range min(1+r.IntN(64), len(damaged)-at) {
			damaged[at+i] = byte(r.Uint32())
		}
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		db, err := OpenFile(path)
		if err != nil {
			fixture.WantError(t, err, "put a copy in its place")
			continue
		}
		readAll(t, db)
		for _, key := range want {
			value, err := db.Get(t.Context(), key)
			if err == nil && value != nil && !strings.HasPrefix(string(value), key) {
				t.Errorf("seed %d: Get(%q) = %.20q", seed, key, value)
			}
		}
		for i := range 5 { // These may fail.
			_ = db.Set(t.Context(), database.Entry{Key: fmt.Sprint("new", i), Value: make([]byte, 1000)}, database.Entry{Key: want[i*20]})
		}
		db.Close()
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// TestRangeAfterDamaged continues a Range behind a damaged entry, as at the end of a page. The entry does not come again.
func TestRangeAfterDamaged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "saved.db")
	db := open(t, path)
	if err := db.Set(t.Context(), database.Entry{Key: "a", Value: []byte("first value")}, database.Entry{Key: "b", Value: []byte("second value")}); err != nil {
		t.Fatal(err)
	}
	db.Close()
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(strings.ReplaceAll(string(whole), "first value", "wrong value")), 0o600); err != nil {
		t.Fatal(err)
	}
	db = open(t, path)
	defer db.Close()
	for after, want := range map[string][]string{"": {"a is damaged: true", "b is damaged: false"}, "a": {"b is damaged: false"}} {
		var got []string
		for e, err := range db.Range(t.Context(), "", after) {
			got = append(got, fmt.Sprint(e.Key, " is damaged: ", IsDamaged(err)))
		}
		if !slices.Equal(got, want) {
			t.Errorf("Range() after %q yields %q, want %q", after, got, want)
		}
	}
}
