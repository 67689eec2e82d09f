package memdb

import (
	"bytes"
	"context"
	"slices"
	"strconv"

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
func (h *held) Terms() (previous, current string) {
	return strconv.FormatUint(h.epoch-1, 10), strconv.FormatUint(h.epoch, 10)
}

// indexes implements indexapi.Store.
type indexes struct{ *Client }

// Indexes implements indexapi.Provider.
func (m *membership) Indexes() indexapi.Store { return indexes{m.client} }

func (indexes) Prepare(context.Context) error { return nil }

func (s *Server) generation() string { return strconv.FormatUint(s.ownership().Version, 10) }

func (x indexes) Marks(ctx context.Context, kind indexapi.Layout) (*indexapi.Marks, error) {
	s := x.server
	return send(ctx, x.Client, statement[*indexapi.Marks]{timeout: timeout, run: func() (*indexapi.Marks, error) {
		marks := &indexapi.Marks{Generation: s.generation()}
		for i := range marks.Shards {
			marks.Shards[i].Term = strconv.FormatUint(s.slots[i].epoch, 10)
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

func (t *table) keysBetween(from, to string) (keys []string) {
	for key := range t.entries {
		if key >= from && key < to {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}
