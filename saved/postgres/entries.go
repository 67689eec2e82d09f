package postgres

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"iter"

	"github.com/vatwork/vatwork/saved"
)

// set changes entries if the holder is still the same. It is a single statement, so that a stalled process holds no lock. Statements of
// other holders wait for the lock on the row, and then see that the row has changed.
const set = `
WITH held AS MATERIALIZED (SELECT 1 FROM vatwork_stores WHERE store = $1 AND term = $2 FOR KEY SHARE),
changes AS MATERIALIZED (SELECT decode(e->>0, 'base64') AS key, decode(e->>1, 'base64') AS value FROM held, json_array_elements($3::text::json) e),
removed AS (DELETE FROM vatwork_entries o USING changes c WHERE o.store = $1 AND o.key = c.key AND c.value IS NULL),
written AS (
	INSERT INTO vatwork_entries SELECT $1, key, value FROM changes WHERE value IS NOT NULL
	ON CONFLICT (store, key) DO UPDATE SET value = excluded.value
)
SELECT count(*), CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'on', true) END FROM held`

// Set implements saved.Database. It continues after ctx ends. If the server does not answer, the write may still happen, and must not undo
// later writes. So Set gives up the claim, and the next claim has a new epoch.
func (h *held) Set(ctx context.Context, entries ...saved.Entry) error {
	changes := changesOf(entries)
	_, err := ask(context.WithoutCancel(ctx), h, func(ctx context.Context, c connection) (any, error) { return nil, h.write(ctx, c, changes) })
	if errors.Is(err, errNoAnswer) {
		h.lose()
	}
	return err
}

// changesOf returns the key and the last value of each entry: a statement can change each row only once.
func changesOf(entries []saved.Entry) [][2][]byte {
	latest := map[string]int{}
	for i, e := range entries {
		latest[e.Key] = i
	}
	changes := make([][2][]byte, 0, len(latest))
	for i, e := range entries {
		if latest[e.Key] == i {
			changes = append(changes, [2][]byte{[]byte(e.Key), e.Value})
		}
	}
	return changes
}

// write changes entries by the statement set, unless another node has taken over. changes has pairs of keys and values.
func (h *held) write(ctx context.Context, c connection, changes [][2][]byte) error {
	return h.inEpoch(ctx, c, func(epoch int64) error {
		found := 0
		err := c.queryRow(ctx, set, h.store, epoch, changes).Scan(&found, new(sql.NullString))
		if err == nil {
			err = ctx.Err() // A server stops waiting for its replicas when it is canceled, and reports success.
		}
		if err == nil && found == 0 {
			return errLost
		}
		if err != nil && isBroken(err) {
			h.outdate(epoch)
		}
		return err
	})
}

// Bounds of a page. It ends behind the entry that reaches pageBytes.
const (
	pageSize  = 256
	pageBytes = 4 << 20
)

// A page has the entries that Range reads at once.
type page struct {
	entries []saved.Entry
	hasMore bool // there may be others behind it
}

// Range implements saved.Database.
func (h *held) Range(ctx context.Context, prefix, after string) iter.Seq2[saved.Entry, error] {
	return func(yield func(saved.Entry, error) bool) {
		for {
			p, err := h.page(ctx, prefix, after)
			if err != nil {
				yield(saved.Entry{}, err)
				return
			}
			for _, e := range p.entries {
				if !yield(e, nil) {
					return
				}
				after = e.Key
			}
			if !p.hasMore {
				return
			}
		}
	}
}

// behind returns the smallest key that is greater than all keys with the prefix.
func behind(prefix string) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			return append([]byte(prefix[:i]), prefix[i]+1)
		}
	}
	return bytes.Repeat([]byte{0xff}, 101) // A key has at most 100 bytes.
}

func (h *held) page(ctx context.Context, prefix, after string) (page, error) {
	return ask(ctx, h, func(ctx context.Context, c connection) (p page, err error) {
		if _, err := h.currentEpoch(ctx, c); err != nil {
			return p, err
		}
		var found sql.NullInt64 // including entries beyond pageBytes
		err = c.query(ctx, func(rows *sql.Rows) error {
			var key, value []byte
			isReplica := false
			if err := cmp.Or(rows.Scan(&isReplica, &key, &value, &found), onReplica(isReplica)); err != nil {
				return err
			}
			if key != nil {
				p.entries = append(p.entries, saved.Entry{Key: string(key), Value: value})
			}
			return nil
		}, `
			SELECT pg_is_in_recovery(), key, value, found FROM (VALUES (1)) one LEFT JOIN (
				SELECT key, value, count(*) OVER () AS found, sum(octet_length(value)) OVER (ORDER BY key) - octet_length(value) AS before FROM (
					SELECT key, value FROM vatwork_entries
					WHERE store = $1 AND key >= $2 AND key > $3 AND key < $4 ORDER BY key LIMIT $5
				) entries
			) page ON before < $6 ORDER BY key`,
			h.store, []byte(prefix), []byte(after), behind(prefix), pageSize, pageBytes)
		p.hasMore = found.Int64 == pageSize || int(found.Int64) > len(p.entries)
		return p, err
	})
}
