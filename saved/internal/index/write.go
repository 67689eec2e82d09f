package index

import (
	"context"
	"fmt"
	"strings"

	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// A Cache has the rows of an active object, assuming that its pending writes succeed. Zero it after one has failed.
type Cache struct {
	rows    rows // nil if unknown
	repairs int  // Shard.repairs at that time
}

// An Update is a change of an object's state.
type Update struct {
	ID, Key string
	Recipe  []byte        // nil if the object no longer has a state
	IsNew   bool          // The object has no entry yet.
	Pending *commit.Write // the object's previous write; may be nil
	Cache   *Cache
}

// Write calls submit, which must queue the given entries in one write with the object's state. The caller serializes an
// object's writes.
func (s *Shard) Write(ctx context.Context, u Update, submit func([]database.Entry) (*commit.Write, error)) (w *commit.Write, err error) {
	want := rows{}
	if u.Recipe != nil {
		if want, err = s.keeper.rowsOf(u.ID, u.Key, u.Recipe); err != nil {
			return nil, fmt.Errorf("saved: nothing is written: %w", err)
		}
	}
	s.writing.RLock()
	defer s.writing.RUnlock()
	have, err := s.currentRows(ctx, u)
	if err != nil { // To the object, this is a failure of the database like any other.
		return nil, lease.Unsure(exception.Unread("the object's index rows", err))
	}
	entries, err := s.keeper.changes(u.ID, have, want)
	if err != nil {
		return nil, err
	}
	if w, err = submit(entries); err != nil {
		return nil, err
	}
	*u.Cache = Cache{want, s.repairs}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.written != nil {
		s.written[u.ID] = w
	}
	return w, nil
}

// Check returns the error with which Write would refuse a state.
func (s *Shard) Check(id, key string, recipe []byte) error {
	if _, err := s.keeper.rowsOf(id, key, recipe); err != nil {
		return fmt.Errorf("saved: nothing is written: %w", err)
	}
	return nil
}

// currentRows returns the rows that an object has after its pending writes. The caller holds writing.
func (s *Shard) currentRows(ctx context.Context, u Update) (rows, error) {
	switch {
	case u.Cache.rows != nil && u.Cache.repairs == s.repairs:
		return u.Cache.rows, nil
	case u.IsNew && s.isChecked.Load(): // Until then, an earlier object with this key may have left rows behind.
		return nil, nil
	}
	_ = u.Pending.Wait() // After an error, this write is dropped, too.
	value, err := s.lease.Get(ctx, s.keeper.Kind.Lists()+u.ID)
	return s.decodeList(ctx, u.ID, value, err)
}

// decodeList returns an object's rows from the result of reading its list.
func (s *Shard) decodeList(ctx context.Context, id string, value []byte, err error) (rows, error) {
	found, isIntact := s.keeper.listed(id, value)
	if storage.IsDamaged(err) || !isIntact {
		return s.searchRows(ctx, id)
	}
	return found, err
}

// searchRows finds the rows of an object whose list is damaged, by reading all index entries of the kind. The result
// includes the list's own key, so that it differs from any wanted rows, and the list is written again.
func (s *Shard) searchRows(ctx context.Context, id string) (rows, error) {
	found := rows{}
	for e, err := range storage.Entries(ctx, s.lease, storage.Selection{Prefix: s.keeper.Kind.All(), Want: storage.Keys}) {
		if err != nil && !storage.IsDamaged(err) {
			return nil, err
		}
		if strings.HasSuffix(e.Key, id) {
			found[e.Key] = ""
		}
	}
	return found, nil
}
