package saved

import (
	"context"
	"iter"

	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/keyed"
)

// An Entry is a key and its bytes. A durable object can have any number of entries besides its persisted state. An Entry
// has these fields:
//
//	Key   string
//	Value []byte // nil deletes the entry
//
// Deprecated: Use a [Collection]. To move entries into one, [Range] over them, and delete each with [Entries] in the write
// that puts its value. An implementation of [Database] uses [database.Entry].
type Entry = database.Entry

// Get returns the value of an entry, or nil if there is none. ctx must come from one of the object's methods.
// ref.Unmarshal decodes a struct that was stored with ref.Marshal.
//
// Deprecated: Use [Collection.Get]. [Entry] says how to move the data.
func Get(ctx context.Context, key string) ([]byte, error) { return keyed.Get(ctx, key) }

// Set is a [Write] of only [Entries].
//
// Deprecated: Use [Collection.Put] in a [StartWrite]. [Entry] says how to move the data.
func Set(ctx context.Context, entries ...Entry) error { return Write(ctx, Entries(entries...)) }

// Entries writes up to [MaxEntries] entries as part of a [Write] or [StartWrite]. A nil value deletes the entry.
//
// Deprecated: Use [Collection.Put] and [Collection.Delete]. [Entry] says how to move the data.
func Entries(entries ...Entry) Change { return keyed.Entries(entries...) }

// Range yields, in key order, the entries whose keys begin with prefix and are greater than after. ctx must come from
// one of the object's methods. Each value is valid until the next iteration. The values of a [Collection] are not among them.
//
// Deprecated: Use [Collection.List]. [Entry] says how to move the data.
func Range(ctx context.Context, prefix, after string) iter.Seq2[Entry, error] {
	return keyed.Range(ctx, prefix, after)
}
