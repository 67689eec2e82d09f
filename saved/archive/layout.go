package archive

import (
	"context"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// This package knows few types of entries. Any other entry in a slot belongs to the object whose id follows its first
// byte, either directly, or after a time if the entry is in a queue. Entries without an owner are copied unchanged.
// The filter for storage.WithKinds in package postgres relies on the same rules.
const (
	idBytes   = 16
	idDirect  = 1
	idInQueue = 1 + 8
)

// Values of a mark, which is an entry with the prefix diskkey.Incomplete.
const (
	removing  = "removal"
	importing = "import " // followed by what identifies the import
)

// linkKind is the kind of a saved reference's object that stands for a durable object.
const linkKind = "by key"

func isReference(key string) bool { return key[:1] == diskkey.References }

// idAt returns what may be an object's id in a key.
func idAt(key string, offset int) string {
	return key[min(offset, len(key)):min(offset+idBytes, len(key))]
}

// objectIn returns the object that a row describes, or nil.
func objectIn(r database.Row) *storage.Object {
	if id, is := strings.CutPrefix(r.Key, diskkey.Objects); is && len(id) == idBytes {
		o, _ := storage.ReadObject(id, r.Value)
		return o
	}
	return nil
}

// An owner is an object by key.
type owner struct{ id, kind, key string }

// ownerIn returns the object that a row of a slot names, or a zero owner. An object's other rows have only its id.
// Idempotency keys and unfinished removals name it, too, because they exist without its state. The mark of a removal gives only the id.
func ownerIn(r database.Row) owner {
	if o := objectIn(r); o != nil {
		return owner{o.ID, o.Kind, o.Key}
	}
	if id, is := strings.CutPrefix(r.Key, diskkey.UnfinishedRemovals); is {
		// An earlier release that renames a kind keeps the old name here.
		if kind, key, ok := strings.Cut(string(r.Value), "/"); ok && storeapi.KeyID(kind, key) == id {
			return owner{id, kind, key}
		}
	}
	if r.Key[:1] == diskkey.ReceiptQueue {
		if kind, key, ok := strings.Cut(string(r.Value), "/"); ok {
			return owner{idAt(r.Key, idInQueue), kind, key}
		}
	}
	return owner{}
}

// feedOf returns the kind whose feed, outbox or inbox a row belongs to, or "".
func feedOf(r database.Row) string {
	if !strings.Contains(diskkey.FeedBounds+diskkey.Events+diskkey.Outbox+diskkey.Inbox, r.Key[:1]) {
		return ""
	}
	kind, _, _ := strings.Cut(r.Key[1:], "/")
	return kind
}

func markOf(kind string, value []byte) database.Row {
	return database.Row{Entry: database.Entry{Key: diskkey.Incomplete + kind, Value: value}}
}

func isMark(r database.Row) bool { return r.Part == 0 && strings.HasPrefix(r.Key, diskkey.Incomplete) }

// An item is a row of a slot, with its owner.
type item struct {
	database.Row
	damage    error
	kind, key string // "" if unknown; a feed has no key
	idOffset  int    // in Row.Key; 0 without an owner
}

// namesOwner reports whether the object's other rows can be found through this one. Such rows are written first and
// removed last, so that RemoveKind finds everything after an interruption.
func (it item) namesOwner() bool { return ownerIn(it.Row).kind != "" }

// isOrphan reports whether the row belongs to a removed object of an unknown kind, which an earlier release has left behind.
func (it item) isOrphan() bool { return it.idOffset != 0 && it.kind == "" }

// walk calls f for the rows of all slots in an export. It keeps the keys of one slot's objects in memory: a second
// reader is ahead to find them.
func walk(ctx context.Context, file io.ReaderAt, f func(item) error) error {
	next, stop := iter.Pull2(decode(fromStart(file)))
	defer stop()
	ahead, aheadErr, hasMore := next()
	owners, slot := map[string]owner{}, -1
	return each(decode(fromStart(file)), func(r database.Row, damage error) error {
		if r.Part == database.References || ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if r.Part != slot {
			clear(owners)
			for slot = r.Part; hasMore && ahead.Part <= slot; ahead, aheadErr, hasMore = next() {
				if aheadErr != nil && !storage.IsDamaged(aheadErr) {
					return aheadErr
				}
				if o := ownerIn(ahead); o.id != "" {
					owners[o.id] = o
				}
			}
		}
		x := item{Row: r, damage: damage, kind: feedOf(r)}
		for _, offset := range []int{idDirect, idInQueue} {
			if o, is := owners[idAt(r.Key, offset)]; is {
				x.kind, x.key, x.idOffset = o.kind, o.key, offset
			}
		}
		return f(x)
	})
}

// CheckComplete returns an error if the import or removal of one of the kinds has not finished. saved.Serve calls it.
func CheckComplete(ctx context.Context, store database.Archive, kinds []string) error {
	for r, err := range store.Snapshot(ctx, 0, 0) {
		if err != nil && !storage.IsDamaged(err) {
			return err
		}
		if !isMark(r) {
			break
		}
		if slices.Contains(kinds, r.Key[1:]) {
			return errIncomplete(r)
		}
	}
	return nil
}

func errIncomplete(mark database.Row) error {
	kind := mark.Key[1:]
	if string(mark.Value) == removing {
		return fmt.Errorf(`the removal of the kind %q has not finished: run "vatnode saved remove-kind %s" again`, kind, kind)
	}
	return fmt.Errorf(`an import of the kind %q has not finished: run the same "vatnode saved import" again, `+
		`or discard it with "vatnode saved remove-kind %s"`, kind, kind)
}

// A batch writes rows in groups.
type batch struct {
	to    database.Archive
	rows  []database.Row
	bytes int
}

// Bounds of one call of Put.
const (
	batchRows  = 2000
	batchBytes = 2 << 20
)

func (b *batch) add(ctx context.Context, r database.Row) error {
	b.rows, b.bytes = append(b.rows, r), b.bytes+len(r.Key)+len(r.Value)
	if len(b.rows) < batchRows && b.bytes < batchBytes {
		return nil
	}
	return b.flush(ctx)
}

func (b *batch) remove(ctx context.Context, r database.Row) error {
	r.Value = nil
	return b.add(ctx, r)
}

func (b *batch) flush(ctx context.Context) error {
	all := b.rows
	b.rows, b.bytes = nil, 0
	if len(all) == 0 || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return b.to.Put(ctx, all)
}

// inOrder runs steps until one fails. The rows of each are on disk before the next one begins.
func (b *batch) inOrder(ctx context.Context, steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
		if err := b.flush(ctx); err != nil {
			return err
		}
	}
	return nil
}
