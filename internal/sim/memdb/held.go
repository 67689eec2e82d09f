package memdb

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/saved/database"
)

// A lease is the time for which no other node takes over.
type lease struct {
	takeover time.Duration
	until    atomic.Int64
}

func (l *lease) extend(sent time.Time) { l.until.Store(sent.Add(l.takeover * 9 / 10).UnixNano()) }

// overFor returns how long ago the lease has ended. It is negative before then.
func (l *lease) overFor() time.Duration { return time.Duration(time.Now().UnixNano() - l.until.Load()) }

// held is a table that a node has taken. It implements database.Held.
type held struct {
	client *Client
	table  *table
	epoch  uint64
	lease  *lease
	lost   context.Context
	lose   func()

	previous uint64 // the epoch at which the node took a slot

	// abandoned counts writes whose outcome is unknown. Each statement carries the count, and the server refuses one with a lower
	// count than it has seen. So a late write can't overtake a later read or write.
	abandoned atomic.Uint64
}

func (c *Client) newHeld(t *table, epoch uint64, l *lease) *held {
	h := &held{client: c, table: t, epoch: epoch, lease: l}
	h.lost, h.lose = context.WithCancel(context.Background())
	return h
}

// take gives t to a session, and returns the new epoch.
func (t *table) take(s *session, stride uint64) uint64 {
	t.holder, t.fence = s, 0
	t.epoch += stride
	return t.epoch
}

func (h *held) Lost() <-chan struct{} { return h.lost.Done() }

func (h *held) Err() error {
	if h.lost.Err() != nil || h.lease.overFor() >= 0 {
		return errLost
	}
	return nil
}

// Close gives a slot up. The next Renew frees it.
func (h *held) Close() error {
	h.lose()
	return nil
}

var errLate = errors.New("simulated database: the statement was abandoned")

// admit runs on the server, and checks that a statement may use the table.
func (h *held) admit(abandoned uint64, isWrite bool) error {
	switch t := h.table; {
	case t.epoch != h.epoch:
		return errLost
	case abandoned >= t.fence:
		t.fence = abandoned
	case isWrite:
		return errLate
	}
	return nil
}

// query runs f on the table's entries.
func query[T any](ctx context.Context, h *held, isWrite bool, f func() T) (none T, _ error) {
	if h.lost.Err() != nil {
		return none, errLost
	}
	abandoned := h.abandoned.Load()
	value, err := send(ctx, h.client, statement[T]{isWrite: isWrite, timeout: timeout, cancel: h.Lost(), run: func() (T, error) {
		if err := h.admit(abandoned, isWrite); err != nil {
			return none, err
		}
		return f(), nil
	}})
	switch {
	case err == nil:
		return value, nil
	case isWrite:
		h.abandoned.Add(1)
	}
	if errors.Is(err, errLost) {
		h.lose()
	} else if ctx.Err() == nil {
		err = &exc.Exception{Type: exc.Disconnected, Cause: err}
	}
	return none, err
}

func (h *held) Get(ctx context.Context, key string) ([]byte, error) {
	return query(ctx, h, false, func() []byte { return bytes.Clone(h.tableOf(key).entries[key]) })
}

func (h *held) Set(ctx context.Context, entries ...database.Entry) error {
	entries = clone(entries)
	_, err := query(ctx, h, true, func() any { h.set(entries); return nil })
	return err
}

func clone(entries []database.Entry) []database.Entry {
	all := make([]database.Entry, len(entries))
	for i, e := range entries {
		all[i] = database.Entry{Key: e.Key, Value: bytes.Clone(e.Value)}
	}
	return all
}

// set runs on the server.
func (h *held) set(entries []database.Entry) {
	for _, e := range entries {
		t := h.tableOf(e.Key)
		if t.entries == nil {
			t.entries = map[string][]byte{}
		}
		if e.Value == nil {
			delete(t.entries, e.Key)
		} else {
			t.entries[e.Key] = e.Value
		}
	}
}

func (h *held) Range(ctx context.Context, prefix, after string) iter.Seq2[database.Entry, error] {
	return h.read(ctx, prefix, 1, func(key string) bool { return key > after })
}

// Descend implements Descender of package saved/internal/storage.
func (h *held) Descend(ctx context.Context, prefix, after, before string) iter.Seq2[database.Entry, error] {
	return h.read(ctx, prefix, -1, func(key string) bool { return key > after && key < before })
}

// read yields the matching entries with a prefix: in ascending order if direction is 1, and in descending order if it is -1.
func (h *held) read(ctx context.Context, prefix string, direction int, matches func(key string) bool) iter.Seq2[database.Entry, error] {
	return func(yield func(database.Entry, error) bool) {
		found, err := query(ctx, h, false, func() (found []database.Entry) {
			for key, value := range h.tableOf(prefix).entries {
				if strings.HasPrefix(key, prefix) && matches(key) {
					found = append(found, database.Entry{Key: key, Value: value})
				}
			}
			return found
		})
		if err != nil {
			yield(database.Entry{}, err)
			return
		}
		slices.SortFunc(found, func(a, b database.Entry) int { return direction * strings.Compare(a.Key, b.Key) })
		for _, e := range found {
			if e.Value = bytes.Clone(e.Value); !yield(e, nil) {
				return
			}
		}
	}
}
