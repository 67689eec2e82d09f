package storage

import (
	"bytes"
	"context"
	"iter"
	"slices"
	"strings"

	"go.etcd.io/bbolt"

	"github.com/vatwork/vatwork/saved/database"
)

// A Descender is a Ranger that can read in descending order.
type Descender interface {
	// Descend is like Database.Range in reverse, for the keys that are less than before. before is at most the least key
	// that follows all those with the prefix.
	Descend(ctx context.Context, prefix, after, before string) iter.Seq2[database.Entry, error]
}

// Descend is Descender.Descend for any database. One that can only ascend is scanned once for each page.
func Descend(ctx context.Context, db Ranger, prefix, after, before string) iter.Seq2[database.Entry, error] {
	if d, ok := db.(Descender); ok {
		return d.Descend(ctx, prefix, after, before)
	}
	return func(yield func(database.Entry, error) bool) {
		for before, hasMore := before, true; hasMore; {
			var last []Found
			var err error
			if last, hasMore, err = scanLast(ctx, db, prefix, after, before); err != nil {
				yield(database.Entry{}, err)
				return
			}
			for _, e := range slices.Backward(last) {
				if before = e.Key; !yield(e.Entry, e.Damage) {
					return
				}
			}
		}
	}
}

// scanLast returns the last page of a range, in ascending order.
func scanLast(ctx context.Context, db Ranger, prefix, after, before string) (last []Found, hasMore bool, _ error) {
	size := 0
	for e, err := range db.Range(ctx, prefix, after) {
		if err != nil && !IsDamaged(err) {
			return nil, false, err
		}
		if e.Key >= before {
			break
		}
		last, size = append(last, Found{database.Entry{Key: e.Key, Value: bytes.Clone(e.Value)}, err}), size+len(e.Value)
		for len(last) > MaxPageSize || size-len(last[0].Value) >= PageBytes {
			size -= len(last[0].Value)
			last[0], last, hasMore = Found{}, last[1:], true
		}
	}
	return last, hasMore, nil
}

// Descend implements Descender, except for index entries.
func (f *boltFile) Descend(_ context.Context, prefix, after, before string) iter.Seq2[database.Entry, error] {
	return func(yield func(database.Entry, error) bool) {
		tx, err := f.beginRead()
		if err != nil {
			yield(database.Entry{}, err)
			return
		}
		defer tx.Rollback()
		var c *bbolt.Cursor
		for {
			var e database.Entry
			err := guard(func() (err error) {
				var key, sealed []byte
				if c == nil {
					c = tx.Bucket(bucket).Cursor()
					key, sealed = seekBefore(c, before)
				} else {
					key, sealed = c.Prev()
				}
				e.Key = string(key)
				e.Value, err = unseal(key, sealed)
				return err
			})
			if err != nil && !IsDamaged(err) {
				yield(e, err)
				return
			}
			if e.Key <= after || !strings.HasPrefix(e.Key, prefix) || !yield(e, err) {
				return
			}
		}
	}
}
