package storage

import (
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/vatwork/vatwork/internal/base/errcode"
)

// Most failed commits, such as on a full disk, leave bbolt usable. Two don't, and make a boltFile stale:
//
//   - If the larger memory map of a growing file fails, bbolt has no map at all.
//   - If the fsync of the meta page fails, the page cache has a commit that the disk may never get. bbolt would serve
//     it, and would reuse pages that the last commit on disk still needs, so that a power failure corrupts the file.

// isBefore reports whether bbolt still reads the state from before the transaction with the given id.
func (f *boltFile) isBefore(id int) (is bool) {
	_ = f.db.Load().View(func(tx *bbolt.Tx) error {
		is = tx.ID() < id
		return nil
	})
	return is
}

// beginRead begins a read transaction, after reopening a stale file.
func (f *boltFile) beginRead() (*bbolt.Tx, error) {
	if !f.isStale.Load() {
		if tx, err := f.db.Load().Begin(false); err == nil {
			return tx, nil
		}
	}
	f.writing.Lock() // A commit that has just lost the map sets isStale first.
	defer f.writing.Unlock()
	if err := f.reopenLocked(); err != nil {
		return nil, errcode.Private(err)
	}
	return f.db.Load().Begin(false)
}

// reopenLocked makes a stale file usable again. The caller holds writing.
func (f *boltFile) reopenLocked() error {
	if !f.isStale.Load() {
		return nil
	}
	_ = f.db.Load().Close() // It may be closed since the last attempt.
	err := f.open(0)
	if err == nil {
		err = f.flushMeta()
	}
	if err != nil {
		return fmt.Errorf("the file can't be used since a write has failed: %w", err)
	}
	f.isStale.Store(false)
	return nil
}

// flushMeta makes the current commit durable. Its data pages are, or bbolt would not have written its meta page. A
// second fsync alone is not enough: Linux marks pages as clean after a failed one.
func (f *boltFile) flushMeta() error {
	metas := make([]byte, 2*f.db.Load().Info().PageSize)
	if _, err := f.file.ReadAt(metas, 0); err != nil {
		return err
	}
	if _, err := f.file.WriteAt(metas, 0); err != nil {
		return err
	}
	return f.sync(f.file)
}
