package fakedb

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/vatwork/vatwork/saved/database"
)

// A Slot holds the entries of one slot. The zero Slot is empty. Change its exported fields only while it is idle.
type Slot struct {
	AfterGet  func(key string) // runs when Get has read its result; may be nil
	BeforeSet func() error     // can delay a write, or fail it without a change; may be nil
	SetErr    error            // the result of writes that were applied
	IsTaken   bool             // makes Err report that another node may own the slot

	mu      sync.Mutex // guards entries
	entries map[string][]byte
}

func (s *Slot) Get(_ context.Context, key string) ([]byte, error) {
	if s.AfterGet != nil {
		defer s.AfterGet(key)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.entries[key], nil
}

func (s *Slot) Set(_ context.Context, entries ...database.Entry) error {
	if s.BeforeSet != nil {
		if err := s.BeforeSet(); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.entries == nil {
		s.entries = map[string][]byte{}
	}
	for _, e := range entries {
		if e.Value == nil {
			delete(s.entries, e.Key)
		} else {
			s.entries[e.Key] = e.Value
		}
	}
	return s.SetErr
}

func (s *Slot) Range(_ context.Context, prefix, after string) iter.Seq2[database.Entry, error] {
	all := s.Entries(prefix)
	return func(yield func(database.Entry, error) bool) {
		for _, key := range slices.Sorted(maps.Keys(all)) {
			if key > after && !yield(database.Entry{Key: key, Value: all[key]}, nil) {
				return
			}
		}
	}
}

// Entries returns a snapshot of the entries whose keys begin with prefix.
func (s *Slot) Entries(prefix string) map[string][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := maps.Clone(s.entries)
	maps.DeleteFunc(all, func(key string, _ []byte) bool { return !strings.HasPrefix(key, prefix) })
	return all
}

func (s *Slot) Err() error {
	if s.IsTaken {
		return errors.New("another node owns the shard")
	}
	return nil
}

func (s *Slot) Lost() <-chan struct{} { return nil }
func (s *Slot) Close() error          { return nil }
