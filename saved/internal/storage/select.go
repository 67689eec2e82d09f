package storage

import (
	"bytes"
	"cmp"
	"context"
	"iter"

	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/database"
)

// Bounds of one page of a Selection.
const (
	PageSize    = 256
	MaxPageSize = 1000    // for a Selection with a Total
	PageBytes   = 4 << 20 // of values; more by up to one entry
	ScanSize    = 16_384  // entries that a database examines, including those that it leaves out
)

// A Selection is a range of entries, together with what the reader needs of them. Objects of all kinds share one range,
// and so do the events of all objects in a shard. The database filters them, so that a node doesn't receive its
// neighbors' data.
type Selection struct {
	Prefix, After string // as in Database.Range
	Before        string // an exclusive upper bound; optional

	// Owner, if set, leaves out objects of other kinds, or events of other objects: see storeapi.IsOwner. The reader
	// must still check each entry that it gets.
	Owner string
	// SkipsZeroFrom, if set, leaves out the entries from this key on whose values begin with a zero, which are the reminders that
	// have not failed. It can't be combined with Owner.
	SkipsZeroFrom string
	// MaxValueBytes, if set, leaves out larger values. It can't be combined with the other filters.
	MaxValueBytes int

	Want Want
	// Descending reverses the order, so that pages begin at Before. It needs a Prefix, and can't be combined with the filters
	// or with Count.
	Descending bool

	Total int // entries that Entries yields at most; 0 means all
	Limit int // entries in a page; 0 means PageSize
	Bytes int // a page ends with the entry that reaches this size; 0 means PageBytes
}

func (s *Selection) matches(e database.Entry) bool {
	if s.Owner != "" {
		return storeapi.IsOwner(s.Owner, e.Value)
	}
	if s.MaxValueBytes > 0 {
		return len(e.Value) <= s.MaxValueBytes
	}
	return s.SkipsZeroFrom == "" || e.Key < s.SkipsZeroFrom || !bytes.HasPrefix(e.Value, []byte{0})
}

// Want says which parts of the selected entries a page has.
type Want int

const (
	Values Want = iota
	Keys        // The values are empty.
	Count       // The page has no entries, only Examined.
)

// A Page is the beginning of a Selection.
type Page struct {
	Entries  []Found // The values belong to the reader.
	Last     string  // the last key that was examined, after which the next page begins
	Examined int     // entries up to Last, including those that were left out
	HasMore  bool    // More entries may follow Last. The page may be empty all the same.
}

// A Found is an entry in a Page.
type Found struct {
	database.Entry
	Damage error // nil, or a *DamagedError
}

// A Ranger is the part of a database.Database that a Selection needs.
type Ranger interface {
	Range(ctx context.Context, prefix, after string) iter.Seq2[database.Entry, error]
}

// A Selector is a Ranger that evaluates a Selection itself. It gets one with Limit and Bytes set.
type Selector interface {
	Select(ctx context.Context, s Selection) (Page, error)
}

// Select returns the first page of a Selection.
func Select(ctx context.Context, db Ranger, s Selection) (p Page, _ error) {
	s.Limit, s.Bytes = cmp.Or(s.Limit, PageSize), cmp.Or(s.Bytes, PageBytes)
	if selector, ok := db.(Selector); ok {
		return selector.Select(ctx, s)
	}
	var all iter.Seq2[database.Entry, error]
	if s.Descending {
		end := indexapi.End(s.Prefix)
		all = Descend(ctx, db, s.Prefix, s.After, min(cmp.Or(s.Before, end), end))
	} else {
		all = db.Range(ctx, s.Prefix, s.After)
	}
	size := 0
	for e, err := range all {
		if err != nil && !IsDamaged(err) {
			return Page{}, err
		}
		if s.Before != "" && e.Key >= s.Before {
			break
		}
		p.Last, p.Examined = e.Key, p.Examined+1
		if s.Want != Count && (err != nil || s.matches(e)) {
			if s.Want == Keys {
				e.Value = []byte{}
			}
			p.Entries = append(p.Entries, Found{database.Entry{Key: e.Key, Value: bytes.Clone(e.Value)}, err})
			size += len(e.Value)
		}
		p.HasMore = len(p.Entries) == s.Limit || size >= s.Bytes || p.Examined == ScanSize
		if p.HasMore {
			break
		}
	}
	return p, nil
}

// Entries yields all entries of a Selection, like Database.Range. No database is being read while the caller handles an
// entry, so it may change entries meanwhile.
//
// Pages grow from s.Limit to PageSize. So a caller that will probably stop early sets a small limit, and receives little
// more than it uses.
func Entries(ctx context.Context, db Ranger, s Selection) iter.Seq2[database.Entry, error] {
	return func(yield func(database.Entry, error) bool) {
		for s := s; ; {
			if s.Total > 0 {
				s.Limit = min(s.Total, MaxPageSize)
			}
			p, err := Select(ctx, db, s)
			if err != nil {
				yield(database.Entry{}, err)
				return
			}
			for _, e := range p.Entries {
				if !yield(e.Entry, e.Damage) {
					return
				}
			}
			if !p.HasMore || s.Total > 0 && len(p.Entries) == s.Total {
				return
			}
			if s.Descending {
				s.Before = p.Last
			} else {
				s.After = p.Last
			}
			s.Total, s.Limit = max(0, s.Total-len(p.Entries)), max(s.Limit, min(4*s.Limit, PageSize))
		}
	}
}

// CountEntries returns the number of entries in a Selection's range.
func CountEntries(ctx context.Context, db Ranger, s Selection) (count int64, _ error) {
	for s.Want = Count; ; {
		p, err := Select(ctx, db, s)
		if count += int64(p.Examined); err != nil || !p.HasMore {
			return count, err
		}
		s.After = p.Last
	}
}
