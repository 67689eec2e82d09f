package memdb

import (
	"bytes"
	"context"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
)

// tableOf returns the table that has a key or prefix.
func (h *held) tableOf(key string) *table {
	if s := h.client.server; h.table != &s.store && indexapi.IsEntry(key) {
		return &s.indexes
	}
	return h.table
}

// Terms implements indexapi.Held.
func (h *held) Terms() (previous, current string) { return termOf(h.previous), termOf(h.epoch) }

func termOf(epoch uint64) string { return "memory " + strconv.FormatUint(epoch, 10) }

// indexes implements indexapi.Store.
type indexes struct {
	*Client
	member *membership
}

// Indexes implements indexapi.Provider.
func (m *membership) Indexes() indexapi.Store { return indexes{m.client, m} }

func (x indexes) Prepare(_ context.Context, stride indexapi.Stride) error {
	x.member.stride = uint64(stride)
	return nil
}

func (s *Server) generation() string { return termOf(s.ownership().Version) }

func (x indexes) Marks(ctx context.Context, kind indexapi.Layout) (*indexapi.Marks, error) {
	s := x.server
	return send(ctx, x.Client, statement[*indexapi.Marks]{timeout: timeout, run: func() (*indexapi.Marks, error) {
		marks := &indexapi.Marks{Generation: s.generation()}
		for i := range marks.Shards {
			marks.Shards[i].Term = termOf(s.slots[i].epoch)
			marks.Shards[i].Mark = bytes.Clone(s.indexes.entries[kind.Mark(i)])
		}
		return marks, nil
	}})
}

func (x indexes) Scan(ctx context.Context, scan indexapi.Scan) (indexapi.Scanned, error) {
	s := x.server
	return send(ctx, x.Client, statement[indexapi.Scanned]{timeout: timeout, run: func() (indexapi.Scanned, error) {
		found := indexapi.Scanned{Generation: s.generation()}
		if notices := s.indexes.keysBetween(scan.Notices, indexapi.End(scan.Notices)); len(notices) > 0 {
			found.Notice = string(s.indexes.entries[notices[0]])
		}
		if scan.First != "" {
			if all := s.indexes.keysBetween(scan.First, indexapi.End(scan.First)); len(all) > 0 {
				found.First = all[0]
			}
		}
		keys := s.indexes.keysBetween(scan.From, scan.To)
		if scan.Descending {
			slices.Reverse(keys)
		}
		for _, key := range keys {
			if found.IsFull(scan.Limit) {
				break
			}
			id := indexapi.IDOf(key)
			found.Add(key, bytes.Clone(s.slots[storeapi.SlotOf(id)].entries["o"+id]))
		}
		return found, nil
	}})
}

func (x indexes) Sample(ctx context.Context, kind indexapi.Layout) ([]indexapi.Sampled, error) {
	s := x.server
	return send(ctx, x.Client, statement[[]indexapi.Sampled]{timeout: timeout, run: func() ([]indexapi.Sampled, error) {
		lists := s.indexes.keysBetween(kind.Lists(), indexapi.End(kind.Lists()))
		return indexapi.SampleOf(kind, func(shard int, prefix string) iter.Seq2[string, []byte] {
			t, keys := &s.indexes, lists
			if !indexapi.IsEntry(prefix) {
				t = &s.slots[shard]
				keys = t.keysBetween(prefix, indexapi.End(prefix))
			}
			return func(yield func(string, []byte) bool) {
				i, _ := slices.BinarySearch(keys, prefix)
				for i < len(keys) && strings.HasPrefix(keys[i], prefix) && yield(keys[i], t.entries[keys[i]]) {
					i++
				}
			}
		}), nil
	}})
}

func (t *table) keysBetween(from, to string) (keys []string) {
	for key := range t.entries {
		if key >= from && key < to {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}
