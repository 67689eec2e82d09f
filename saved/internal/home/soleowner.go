package home

import (
	"context"
	"iter"
	"time"

	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// A SoleOwner is a database.SlotDatabase for one node, which has all slots.
type SoleOwner struct {
	database.Database
	owners  database.Ownership
	indexes *storage.FileIndexes // nil unless Database is a File
}

func (s *SoleOwner) Join(_ context.Context, node string) (database.Membership, error) {
	s.owners.Nodes = []string{node}
	if f, ok := s.Database.(*File); ok {
		s.indexes = storage.IndexesOf(f.Database)
	}
	return s, nil
}

// Indexes implements indexapi.Provider.
func (s *SoleOwner) Indexes() indexapi.Store {
	if s.indexes == nil {
		return nil
	}
	return s.indexes
}

func (s *SoleOwner) Interval() time.Duration       { return time.Hour }
func (s *SoleOwner) Confirm(context.Context) error { return nil }

func (s *SoleOwner) Renew(context.Context, database.Presence) (database.Ownership, error) {
	return s.owners, nil
}

func (s *SoleOwner) Take(_ context.Context, slots []int) (map[int]database.Held, error) {
	all := map[int]database.Held{}
	for _, i := range slots {
		all[i] = ownedSlot{slotIn(s.Database, i), s.indexes}
		s.owners.Owners[i] = s.owners.Nodes[0]
	}
	s.owners.Version++
	return all, nil
}

// An ownedSlot is a fileSlot with the terms of its file.
type ownedSlot struct {
	fileSlot
	indexapi.Held
}

// A fileSlot has the entries of a slot, whose keys begin with the number of the slot.
type fileSlot struct {
	db     database.Database
	prefix string
}

func slotIn(db database.Database, slot int) fileSlot { return fileSlot{db, string([]byte{byte(slot)})} }

func (s fileSlot) Err() error            { return nil }
func (s fileSlot) Lost() <-chan struct{} { return nil }
func (s fileSlot) Close() error          { return nil }

func (s fileSlot) prefixOf(key string) string {
	if indexapi.IsEntry(key) {
		return storage.IndexShard
	}
	return s.prefix
}

func (s fileSlot) Get(ctx context.Context, key string) ([]byte, error) {
	return s.db.Get(ctx, s.prefixOf(key)+key)
}

func (s fileSlot) Set(ctx context.Context, entries ...database.Entry) error {
	all := make([]database.Entry, len(entries))
	for i, e := range entries {
		all[i] = database.Entry{Key: s.prefixOf(e.Key) + e.Key, Value: e.Value}
	}
	return s.db.Set(ctx, all...)
}

func (s fileSlot) Range(ctx context.Context, prefix, after string) iter.Seq2[database.Entry, error] {
	return s.withoutPrefix(s.db.Range(ctx, s.prefixOf(prefix)+prefix, s.prefixOf(prefix)+after))
}

// Descend implements storage.Descender.
func (s fileSlot) Descend(ctx context.Context, prefix, after, before string) iter.Seq2[database.Entry, error] {
	db := s.db
	if f, ok := db.(*File); ok {
		db = f.Database
	}
	return s.withoutPrefix(storage.Descend(ctx, db, s.prefix+prefix, s.prefix+after, s.prefix+before))
}

func (s fileSlot) withoutPrefix(all iter.Seq2[database.Entry, error]) iter.Seq2[database.Entry, error] {
	return func(yield func(database.Entry, error) bool) {
		for e, err := range all {
			if e.Key != "" {
				e.Key = e.Key[len(s.prefix):]
			}
			if !yield(e, err) {
				return
			}
		}
	}
}
