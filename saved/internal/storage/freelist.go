package storage

import (
	"encoding/binary"
	"math"
	"os"
	"time"

	"go.etcd.io/bbolt"

	"github.com/vatwork/vatwork/internal/osutil"
)

// A file never shrinks, and bbolt writes the list of all its free pages with each commit. So commits leave out a long list, and
// Close writes it. After a crash, bbolt finds the free pages by a scan of the file, as it does in all earlier releases.

// maxFreeList is the most free pages that a commit lists, with 8 bytes each.
const maxFreeList = 4096

func hasLongFreeList(db *bbolt.DB) bool {
	stats := db.Stats()
	return stats.FreePageN+stats.PendingPageN > maxFreeList
}

// checkBeforeScan panics if a file has no free list and is damaged. bbolt's own scan would panic, too, but in a goroutine that
// guard doesn't cover.
func checkBeforeScan(path string) error {
	if !mayLackFreeList(path) {
		return nil
	}
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error { return b.ForEach(func(_, _ []byte) error { return nil }) })
	})
}

// mayLackFreeList reads the later one of a file's two meta pages. It leaves all errors to bbolt.
func mayLackFreeList(path string) bool {
	const pageSize, freeList, transaction = 24, 48, 64 // offsets in a meta page
	f, err := osutil.OpenRegular(path, os.O_RDONLY, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	var meta, other [transaction + 8]byte
	_, _ = f.ReadAt(meta[:], 0)
	_, _ = f.ReadAt(other[:], int64(binary.NativeEndian.Uint32(meta[pageSize:])))
	if binary.NativeEndian.Uint64(other[transaction:]) > binary.NativeEndian.Uint64(meta[transaction:]) {
		meta = other
	}
	return binary.NativeEndian.Uint64(meta[freeList:]) == math.MaxUint64
}
