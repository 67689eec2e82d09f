package keyed

import (
	"bytes"
	"context"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// This file lets a method read its own held writes.

// pending returns the held changes of entries, latest first. isHolding is false before the method's first write, and
// if c is nil.
func (c *onceCall) pending() (entries []database.Entry, removes, isHolding bool) {
	if c == nil {
		return nil, false, false
	}
	c.object.updating.Lock()
	defer c.object.updating.Unlock()
	entries = slices.Clone(c.heldOrNone().entries)
	slices.Reverse(entries)
	return entries, c.removes, c.held != nil
}

// overlay yields the entries of a selection, with the held changes applied. c may be nil.
func (c *onceCall) overlay(ctx context.Context, db storage.Ranger, s storage.Selection) iter.Seq2[database.Entry, error] {
	held, removes, isHolding := c.pending()
	if !isHolding {
		return storage.Entries(ctx, db, s)
	}
	compare := strings.Compare
	if s.Descending {
		compare = func(a, b string) int { return strings.Compare(b, a) }
	}
	held = slices.DeleteFunc(held, func(e database.Entry) bool {
		return !strings.HasPrefix(e.Key, s.Prefix) || e.Key <= s.After || s.Before != "" && e.Key >= s.Before
	})
	slices.SortStableFunc(held, func(a, b database.Entry) int { return compare(a.Key, b.Key) })
	held = slices.CompactFunc(held, func(a, b database.Entry) bool { return a.Key == b.Key }) // keeps the latest change
	for _, e := range held {
		if e.Value == nil && s.Total > 0 && s.Total < math.MaxInt { // It may hide a stored entry.
			s.Total++
		}
	}
	return func(yield func(database.Entry, error) bool) {
		if removes { // Nothing can be written after that.
			return
		}
		rest := held
		yieldHeld := func() bool {
			e := rest[0]
			rest = rest[1:]
			return e.Value == nil || yield(database.Entry{Key: e.Key, Value: bytes.Clone(e.Value)}, nil)
		}
		for e, err := range storage.Entries(ctx, db, s) {
			if err != nil && !storage.IsDamaged(err) {
				yield(e, err)
				return
			}
			isChanged := false
			for len(rest) > 0 && compare(rest[0].Key, e.Key) <= 0 {
				if isChanged = rest[0].Key == e.Key; !yieldHeld() {
					return
				}
			}
			if !isChanged && !yield(e, err) {
				return
			}
		}
		for len(rest) > 0 && yieldHeld() {
		}
	}
}
