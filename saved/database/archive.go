package database

import (
	"context"
	"iter"
)

// An Archive gives direct access to all entries of a store, for package archive. A SlotDatabase or SharedDatabase
// implements it to support export and import.
type Archive interface {
	// Snapshot yields the entries of the parts first to last as they were at one moment, ordered by part and key. Values
	// and errors are as in Database.Range.
	Snapshot(ctx context.Context, first, last int) iter.Seq2[Row, error]
	// Put is like Database.Set, whichever nodes own the parts. The rows are all in slots, or all in References.
	Put(ctx context.Context, rows []Row) error
}

// A Row is an entry in a part of a store.
type Row struct {
	Part int // a slot, or References
	Entry
}

// References is the part that has the saved references.
const References = Slots
