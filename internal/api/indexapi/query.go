package indexapi

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/vat"
)

// Unindexed is saved.Unindexed.
const Unindexed vat.ErrorCode = "an object is missing from the index"

// PageRows is the most rows that one request returns.
const PageRows = 256

// A Query is a saved.Query together with its index.
type Query struct {
	Kind, Index string
	Version     int64

	// Keys is the index function, and returns encoded keys. Without it, rows are not checked, and can repeat.
	Keys func(recipe []byte) ([]string, error)

	Equal, From, To []any
	Prefix          string
	Descending      bool
	Limit           int
	After           string
}

// A Row is one result of a Query.
type Row struct {
	storeapi.IndexRow
	Cursor string
}

// A Fetch sends a request to a node that serves the kind, and waits until the index is complete.
type Fetch func(context.Context, storeapi.IndexRequest) (storeapi.IndexPage, error)

// Unready adds the progress of an index to the error of a Fetch that has waited for it.
func Unready(err error, version int64, readyShards uint16) error {
	return fmt.Errorf("version %d is ready in %d of %d shards: the others are being built, or belong to nodes that don't declare it: %w",
		version, readyShards, storeapi.Slots, err)
}

// Rows runs the query. Any error but Unindexed ends the iteration.
func (q Query) Rows(ctx context.Context, fetch Fetch) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		fail := func(err error) bool {
			return yield(Row{}, fmt.Errorf("saved: the index %q of the kind %q: %w", q.Index, q.Kind, err))
		}
		bounds, err := q.bounds()
		if err != nil {
			fail(err)
			return
		}
		l, seed, hasWarned := loop{Query: q, bounds: bounds, fetch: fetch}, q.seed(), false
		for count := 0; q.Limit == 0 || count < q.Limit; {
			page, err := l.nextPage(ctx, count)
			if err != nil {
				fail(err)
				return
			}
			if page.Failure != "" && !hasWarned {
				hasWarned = true
				if !fail(fmt.Errorf("%w: %s", Unindexed, page.Failure)) {
					return
				}
			}
			for _, row := range page.Rows {
				isNew, err := l.visit(row, page.HasMore)
				if err != nil && (!fail(err) || !errors.Is(err, Unindexed)) {
					return
				}
				if !isNew {
					continue
				}
				count++
				if !yield(Row{row, cursorOf(seed, row.Position)}, nil) || count == q.Limit {
					return
				}
			}
			if !page.HasMore {
				return
			}
		}
	}
}

// bounds selects the positions that are at least from and less than to.
type bounds struct {
	from, to string
	keys     []string // the query's encoded keys
}

func (q Query) bounds() (bounds, error) {
	equal, equalErr := Encode(q.Equal)
	from, fromErr := Encode(q.From)
	to, toErr := Encode(q.To)
	_, prefixErr := Encode([]any{q.Prefix})
	if err := cmp.Or(equalErr, fromErr, toErr, prefixErr); err != nil {
		return bounds{}, err
	}
	if q.Limit < 0 {
		return bounds{}, storeapi.Refuse(storeapi.InvalidArgument, "the limit is %d: want a positive number, or 0 for all rows", q.Limit)
	}
	prefix := equal
	if q.Prefix != "" {
		prefix += beginString(q.Prefix)
	}
	b := bounds{from: max(prefix, equal+from), to: End(prefix), keys: []string{prefix, equal + from, equal + to}}
	if to != "" {
		b.to = min(b.to, equal+to)
	}
	if q.After != "" {
		raw, _ := base64.RawURLEncoding.DecodeString(q.After)
		if len(raw) <= crc32.Size || cursorOf(q.seed(), raw[crc32.Size:]) != q.After {
			return bounds{}, storeapi.Refuse(storeapi.InvalidCursor, "the cursor is damaged, or belongs to another index or version, or another collection: start again without it")
		}
		b.skip(string(raw[crc32.Size:]), q.Descending)
	}
	return b, nil
}

// skip excludes the rows up to a position. It never widens the bounds, because cursors can come from untrusted users.
func (b *bounds) skip(position string, isDescending bool) {
	if isDescending {
		b.to = min(b.to, position)
	} else {
		b.from = max(b.from, position+"\x00")
	}
}

// checkTypes compares the query's keys with one from the index. A part of the wrong type would silently match all rows
// or none.
func (b *bounds) checkTypes(sample string) error {
	_, want := Decode(sample)
	for _, key := range b.keys {
		_, got := Decode(key)
		for i := range min(len(got), len(want)) {
			if got[i] != want[i] {
				return storeapi.Refuse(storeapi.InvalidArgument, "part %d has the type %v in the query, and %v in the index: a part must have the same type in all keys", i+1, got[i], want[i])
			}
		}
	}
	return nil
}

// seed binds a cursor's checksum to the index.
func (q Query) seed() uint32 {
	return crc32.ChecksumIEEE(fmt.Appendf(nil, "%s/%s/%d/", q.Kind, q.Index, q.Version))
}

func cursorOf(seed uint32, position []byte) string {
	sum := binary.BigEndian.AppendUint32(make([]byte, 0, 128), crc32.Update(seed, crc32.IEEETable, position))
	return base64.RawURLEncoding.EncodeToString(append(sum, position...))
}
