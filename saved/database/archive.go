package database

import (
	"context"
	"iter"
)

// An Archive gives direct access to all entries of a store, for package archive. A SlotDatabase or SharedDatabase
// implements it to support export and import.
type Archive interface {
	// Snapshot yields a consistent snapshot of the parts first to last, ordered by part and key. Values and errors are
	// as in Database.Range.
	Snapshot(ctx context.Context, first, last int) iter.Seq2[Row, error]
	// Put is like Database.Set, but ignores which nodes own the parts. The rows are all in shards, or all in
	// References.
	Put(ctx context.Context, rows []Row) error
}

// A Row is an entry in a part of a store.
type Row struct {
	Part int // a shard, or References
	Entry
}

// References is the part that holds saved references.
const References = Slots
